// Package exchange is the one path of all HTTP requests that do not open a realtime connection, on every listener.
//
// The code that authenticates a request calls [Bind] with a [Grant]. From then on, a handler need not remember any check:
//
//   - The grant is checked again after every read of the body, before a publish, and before every write of the response. A request
//     whose credentials have ended gets a refusal instead of the handler's response.
//   - The body and the response are charged to a pool of memory, and a reader that stalls is disconnected.
//   - A successful response to a request without a grant is replaced with an error, so a route that forgets to authenticate does not work.
//
// A route opts out explicitly, with [Exempt] or [Acknowledge]. The gateway supervises the credentials of realtime connections.
package exchange

import (
	"context"
	"sync/atomic"

	"innkeeper/transport/errcode"
)

// Grant is the result of authenticating a request.
type Grant interface {
	// Check returns nil if the credentials still allow the request, and their app is still the same incarnation. It must not block, and
	// must be safe for concurrent use.
	Check() *errcode.Error
}

// binding is the authorization of one request.
type binding struct {
	grant                Grant
	exempt, acknowledged atomic.Bool
}

type bindingKey struct{}

func bindingOf(ctx context.Context) *binding {
	b, _ := ctx.Value(bindingKey{}).(*binding)
	return b
}

func (b *binding) check() *errcode.Error {
	if b == nil || b.exempt.Load() || b.grant == nil {
		return nil
	}
	return b.grant.Check()
}

// Bind attaches a grant to the request of ctx. Call it before other goroutines use the request. It does nothing outside an exchange.
func Bind(ctx context.Context, g Grant) {
	if b := bindingOf(ctx); b != nil {
		b.grant = g
	}
}

// WithGrant returns a context for Check, for a request that does not arrive through a [Handler], such as a gRPC call.
func WithGrant(ctx context.Context, g Grant) context.Context {
	return context.WithValue(ctx, bindingKey{}, &binding{grant: g})
}

// Check returns the refusal for a request whose grant has ended, or nil. Call it before an effect that follows a wait.
func Check(ctx context.Context) *errcode.Error { return bindingOf(ctx).check() }

// Exempt declares that a request needs no grant, because its response is public or another component checks its credentials.
func Exempt(ctx context.Context) {
	if b := bindingOf(ctx); b != nil {
		b.exempt.Store(true)
	}
}

// Acknowledge declares that the response only reports the outcome of a change. It is then sent even if the grant has ended or memory is
// short, because the client would take a refusal to mean that nothing was changed. The body and Check still need a valid grant.
func Acknowledge(ctx context.Context) {
	if b := bindingOf(ctx); b != nil {
		b.acknowledged.Store(true)
	}
}
