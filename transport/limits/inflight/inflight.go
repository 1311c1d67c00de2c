// Package inflight bounds the memory of requests and responses in progress. A request is charged for its body as that arrives, and for
// what it reads from channels. The charge ends with the request.
package inflight

import (
	"context"
	"io"
	"sync/atomic"

	"innkeeper/transport/errcode"
)

const (
	// freeBytes of a request are never charged, so small requests succeed even when the pool is exhausted.
	freeBytes = 32 << 10
	// copies is how many times a byte is in memory at once: as received, decoded and encoded again.
	copies = 3
	// alpha is the dynamic threshold: a request may hold this many times what is still free, so the largest ones fail first.
	alpha = 8
)

var errExhausted = errcode.Errorf(errcode.Busy, "this node does not have enough memory for a request or response of this size now; try again, or use smaller requests")

// Pool is the memory that the requests of one process share. The zero value and nil have no limit.
type Pool struct {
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

type key struct{}

// account is the charge of one request.
type account struct {
	pool  *Pool
	bytes atomic.Int64 // including freeBytes
	held  atomic.Int64 // of the pool; negative once the request has ended
}

// Begin returns the context of a new request. The caller must call end when the response has been written.
func (p *Pool) Begin(ctx context.Context) (_ context.Context, end func()) {
	if p.Size() == 0 {
		return ctx, func() {}
	}
	a := &account{pool: p}
	return context.WithValue(ctx, key{}, a), func() { p.used.Add(-max(a.held.Swap(-1<<62), 0)) }
}

// Charge adds bytes to the request of ctx. It does nothing for a context that does not come from Begin.
func Charge(ctx context.Context, bytes int) *errcode.Error {
	a, _ := ctx.Value(key{}).(*account)
	if a == nil || bytes == 0 || a.bytes.Add(int64(bytes)) <= freeBytes {
		return nil
	}
	cost := copies * int64(bytes)
	used, held := a.pool.used.Add(cost), a.held.Add(cost)
	switch size := a.pool.size.Load(); {
	case held < 0:
		a.pool.used.Add(-cost)
	case size > 0 && held > alpha*(size-used):
		return errExhausted
	}
	return nil
}

// Body charges the request of ctx for what is read from body. Reading fails with an *errcode.Error if the pool has no room.
func Body(ctx context.Context, body io.ReadCloser) io.ReadCloser { return chargedBody{body, ctx} }

type chargedBody struct {
	io.ReadCloser
	ctx context.Context
}

func (b chargedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if refusal := Charge(b.ctx, n); refusal != nil {
		return 0, refusal
	}
	return n, err
}
