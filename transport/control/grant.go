package control

import (
	"errors"
	"net/http"

	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/exchange"
)

// grant is the exchange.Grant of a request on the admin listener.
type grant struct {
	access  *Access
	session bool // a session can end although the settings stay the same
	permits func(*Access) error
}

// bind makes a request depend on permits, which is called with the settings that are in effect at the time.
func (a *Access) bind(r *http.Request, who Identity, permits func(*Access) error) {
	exchange.Bind(r.Context(), &grant{a, who.session != "", permits})
	if !reads(r) {
		exchange.Acknowledge(r.Context())
	}
}

// Check implements exchange.Grant.
func (g *grant) Check() *errcode.Error {
	current := g.access
	if current.Current != nil {
		current = current.Current()
	}
	if current == g.access && !g.session {
		return nil
	}
	if e, refused := errors.AsType[*Error](g.permits(current)); refused {
		return &errcode.Error{StatusCode: e.Status, Code: e.Code, Message: e.Message}
	}
	return nil
}

// Fail is Refuse for the errors of an exchange.
func Fail(w http.ResponseWriter, _ *http.Request, e *errcode.Error) {
	Refuse(w, &Error{Status: e.StatusCode, Code: e.Code, Message: e.Message})
}
