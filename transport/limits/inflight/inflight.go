// Package inflight bounds the memory of requests and responses in progress. A request is charged for its body as that arrives, and for
// what it reads from channels or writes. The charge ends with the request.
package inflight

import (
	"context"
	"sync/atomic"

	"innkeeper/transport/errcode"
)

const (
	// freeBytes of a request are never charged, so a message of the default size gets through even when the pool is exhausted.
	freeBytes = 96 << 10
	// copies is how many times a byte is in memory at once: as received, decoded and encoded again.
	copies = 3
	// alpha is the dynamic threshold: a request may hold this many times what is still free, so the largest ones fail first.
	alpha = 8
)

// ErrExhausted refuses a request for which the pool has no room.
var ErrExhausted = errcode.Errorf(errcode.Busy, "this node does not have enough memory for a request or response of this size now; try again, or use smaller requests")

// Pool is the memory that the requests of one process share. The zero value and nil have no limit.
type Pool struct {
	// AdmitsOne lets a request exceed the pool while no other is charged. Set it before the first use.
	AdmitsOne bool

	size, used atomic.Int64
}

// Resize sets the size of the pool in bytes. 0 removes the limit.
func (p *Pool) Resize(bytes int64) { p.size.Store(bytes) }

// Size returns the size of the pool in bytes, or 0 if it has no limit.
func (p *Pool) Size() int64 {
	if p == nil {
		return 0
	}
	return p.size.Load()
}

// Used returns the bytes that are charged now.
func (p *Pool) Used() int64 { return p.used.Load() }

// AccountKey is the context key of a request's *Account.
type AccountKey struct{}

// Account is the charge of one request. It must not be copied.
type Account struct {
	Pool *Pool // may be nil

	bytes atomic.Int64 // including freeBytes
	held  atomic.Int64 // of the pool; negative once the request has ended
}

// Charge adds bytes to the request. After an error, the request should end. a may be nil.
func (a *Account) Charge(bytes int) *errcode.Error {
	if a == nil || a.Pool == nil || bytes == 0 || a.bytes.Add(int64(bytes)) <= freeBytes {
		return nil
	}
	cost := copies * int64(bytes)
	used, held := a.Pool.used.Add(cost), a.held.Add(cost)
	switch {
	case held < 0:
		a.Pool.used.Add(-cost)
	case !a.Pool.admits(held, used):
		return ErrExhausted
	}
	return nil
}

// admits reports whether one request may hold that much while all requests use that much.
func (p *Pool) admits(held, used int64) bool {
	size := p.Size()
	return size == 0 || held <= alpha*(size-used) || p.AdmitsOne && held == used
}

// Cover raises the request's bytes to at least that many. It is for a response, whose content may have been charged already.
func (a *Account) Cover(bytes int) *errcode.Error {
	if a == nil {
		return nil
	}
	return a.Charge(max(bytes-int(a.bytes.Load()), 0))
}

// Holds reports whether the request holds a part of the pool.
func (a *Account) Holds() bool { return a.held.Load() > 0 }

// End releases the charge.
func (a *Account) End() {
	if held := a.held.Swap(-1 << 62); held > 0 {
		a.Pool.used.Add(-held)
	}
}

// Begin returns a context with the account of a new request. The caller must call end when the response has been written.
func (p *Pool) Begin(ctx context.Context) (_ context.Context, end func()) {
	if p.Size() == 0 {
		return ctx, func() {}
	}
	c := &accountContext{Context: ctx, account: Account{Pool: p}}
	return c, c.account.End
}

// accountContext is context.WithValue and its value in one allocation.
type accountContext struct {
	context.Context
	account Account
}

func (c *accountContext) Value(k any) any {
	if k == (AccountKey{}) {
		return &c.account
	}
	return c.Context.Value(k)
}

// Charge adds bytes to the request of ctx. It does nothing for a context without an account.
func Charge(ctx context.Context, bytes int) *errcode.Error { return accountOf(ctx).Charge(bytes) }

// Cover is Account.Cover for the request of ctx.
func Cover(ctx context.Context, bytes int) *errcode.Error { return accountOf(ctx).Cover(bytes) }

// Fits reports whether Cover would succeed now. It charges nothing.
func Fits(ctx context.Context, bytes int) bool {
	a := accountOf(ctx)
	if a == nil || a.Pool == nil {
		return true
	}
	cost := copies * (int64(bytes) - a.bytes.Load())
	return bytes <= freeBytes || cost <= 0 || a.Pool.admits(a.held.Load()+cost, a.Pool.Used()+cost)
}

func accountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(AccountKey{}).(*Account)
	return a
}
