package exchange

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/inflight"
)

// Handler applies the package's rules to the requests of Next.
type Handler struct {
	Next http.Handler
	// Fail writes a refusal in the format of Next's protocol.
	Fail func(http.ResponseWriter, *http.Request, *errcode.Error)
	// Pool is charged for bodies and responses. It may be nil.
	Pool *inflight.Pool
	// Stall is how long a client may take to read each 64 KiB of a large response.
	Stall time.Duration
	// BeforeResponse is called before a response is checked, so that a test can make any route wait. It may be nil.
	BeforeResponse func(*http.Request)
}

// exchange holds a request with its context, body and response, in one allocation.
type exchange struct {
	handler Handler
	binding binding
	account inflight.Account

	request  http.Request
	ctx      requestContext
	body     body
	response response
}

// ServeHTTP implements http.Handler.
func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := &exchange{handler: h}
	if h.Pool.Size() > 0 {
		x.account.Pool = h.Pool
	}
	defer x.account.End()
	x.ctx = requestContext{r.Context(), x}
	x.request = *r.WithContext(&x.ctx)
	if r.Body != nil && r.Body != http.NoBody {
		x.body.ReadCloser, x.body.x = r.Body, x
		x.request.Body = &x.body
	}
	x.response.w, x.response.x = w, x
	defer x.response.keepRefusal()
	h.Next.ServeHTTP(&x.response, &x.request)
	x.response.finish()
}

type requestContext struct {
	context.Context
	x *exchange
}

func (c *requestContext) Value(key any) any {
	switch key.(type) {
	case bindingKey:
		return &c.x.binding
	case inflight.AccountKey:
		return &c.x.account
	}
	return c.Context.Value(key)
}

// body charges what is read, and checks the grant afterwards, because a body can take a minute to arrive.
type body struct {
	io.ReadCloser
	x       *exchange
	refusal atomic.Pointer[errcode.Error] // a proxy reads the body on another goroutine
}

// Read fails with an *errcode.Error if the request is refused.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	refusal := b.x.binding.check()
	if refusal == nil {
		refusal = b.x.account.Charge(n)
	}
	if refusal != nil {
		b.refusal.Store(refusal)
		return 0, refusal
	}
	return n, err
}

var errUnbound = errcode.Errorf(errcode.Internal, "the route did not authenticate the request; this is a bug, please report it")

// judge returns the refusal that replaces a response with a status and a first write of size bytes, or nil.
func (x *exchange) judge(status, size int) *errcode.Error {
	b := &x.binding
	exempt := b.exempt.Load()
	if refusal := x.body.refusal.Load(); refusal != nil && status == http.StatusBadRequest && !exempt {
		return refusal // the handler has taken it for a malformed body
	}
	if b.grant == nil && !exempt && size > 0 && status < http.StatusMultipleChoices {
		return errUnbound
	}
	busy := x.account.Cover(size)
	if b.acknowledged.Load() || status == http.StatusUnauthorized || status >= http.StatusInternalServerError {
		return nil
	}
	if refusal := b.check(); refusal != nil {
		return refusal
	}
	if exempt { // it may hold the outcome of a change, or messages that the gateway has handed over
		return nil
	}
	return busy
}
