package rest

import (
	"net/http"

	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/exchange"
)

// grant is the exchange.Grant of a request with a key or a token.
type grant struct {
	handler     *Handler
	id          auth.Identity
	incarnation int
	// allowed is the check of permissions that the request has passed. It may be nil; see auth.Keys.Recheck.
	allowed func(auth.Identity) *errcode.Error
}

// bind makes g the grant of a request.
func (h *Handler) bind(r *http.Request, g *grant, id auth.Identity) {
	g.handler, g.id, g.incarnation = h, id, h.cfg.Incarnation(id.App)
	exchange.Bind(r.Context(), g)
}

// Check implements exchange.Grant.
func (g *grant) Check() *errcode.Error {
	cfg := &g.handler.cfg
	err := cfg.Keys.Recheck(&g.id, g.allowed)
	if err == nil && cfg.Incarnation(g.id.App) != g.incarnation {
		err = errcode.Errorf(errcode.KeyRevoked, "the app was deleted during the request")
	}
	if err == nil {
		return nil
	}
	return g.handler.trusted(func() *errcode.Error { return err })
}
