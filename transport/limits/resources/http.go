package resources

import (
	"net/http"

	"innkeeper/transport/errcode"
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

// Bodies refuses requests with large bodies, before they are read, while there is no memory for messages. It charges all other
// requests to the pool of Inflight.
func (g *Guard) Bodies(next http.Handler, fail Fail) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if (r.ContentLength > bodyFree || r.ContentLength < 0) && g.Short(Message) {
			if refusal := g.Admit(Message, bodyFree); refusal != nil {
				refuse(w, r, refusal, fail)
				return
			}
		}
		ctx, end := g.Inflight().Begin(r.Context())
		defer end()
		if ctx != r.Context() {
			r = r.WithContext(ctx)
			if r.ContentLength > bodyFree || r.ContentLength < 0 {
				r.Body = inflight.Body(ctx, r.Body)
			}
		}
		next.ServeHTTP(w, r)
	}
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
