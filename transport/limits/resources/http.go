package resources

import (
	"net/http"
	"time"

	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/exchange"
	"innkeeper/transport/limits/inflight"
)

// Fail answers a request with an error.
type Fail = func(http.ResponseWriter, *http.Request, *errcode.Error)

// Clients answers requests for a realtime connection with status 503 while there is no memory for clients. The gateway's own refusals are
// sent within the connection, which costs the node more than it has to spare.
func (g *Guard) Clients(next http.HandlerFunc, fail Fail) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if refusal := g.Admit(Client, 0); refusal != nil {
			refuse(w, r, refusal, fail)
			return
		}
		next(w, r)
	}
}

// bodyFree is what a request may carry however short of memory the node is: requests for tokens are smaller.
const bodyFree = 16 << 10

// How long a reader of a large response may stall. An operator may pipe a download into a program that pauses.
const clientStall, operatorStall = 30 * time.Second, 10 * time.Minute

// Bodies serves requests as an exchange that is charged to the pool of Inflight. While there is no memory for messages, it refuses large
// bodies before they are read.
func (g *Guard) Bodies(next http.Handler, fail Fail) http.HandlerFunc {
	h := exchange.Handler{Next: next, Fail: fail, Stall: clientStall}
	if g != nil {
		h.Pool, h.BeforeResponse = &g.inflight, g.BeforeResponse
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if (r.ContentLength > bodyFree || r.ContentLength < 0) && g.Short(Message) {
			if refusal := g.Admit(Message, bodyFree); refusal != nil {
				refuse(w, r, refusal, fail)
				return
			}
		}
		h.ServeHTTP(w, r)
	}
}

// OperatorBodies is Bodies for the admin listener. Its requests have their own pool, so that apps cannot lock operators out.
func (g *Guard) OperatorBodies(next http.Handler, fail Fail) http.Handler {
	h := exchange.Handler{Next: next, Fail: fail, Stall: operatorStall}
	if g != nil {
		h.Pool, h.BeforeResponse = &g.operatorPool, g.BeforeResponse
	}
	return h
}

// Inflight returns the pool for requests and responses in progress.
func (g *Guard) Inflight() *inflight.Pool {
	if g == nil {
		return nil
	}
	return &g.inflight
}

func refuse(w http.ResponseWriter, r *http.Request, why *Refusal, fail Fail) {
	w.Header().Set("Retry-After", why.Seconds())
	fail(w, r, errcode.Errorf(errcode.Busy, "%v", why))
}
