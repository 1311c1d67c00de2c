package raftstore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// verifyPatience is how long a leadership check may take before it gets priority. It is longer than a round trip between regions.
const verifyPatience = 300 * time.Millisecond

// verifyPriority holds back new commands while a leadership check is overdue. Raft's main loop writes entries itself, and chooses at
// random between a waiting command and a waiting check. On a slow disk, a busy log could otherwise delay checks until all leases expire.
type verifyPriority struct {
	latest atomic.Pointer[pendingVerify]
}

type pendingVerify struct {
	began time.Time
	done  chan struct{}
}

// begin records a check. The caller must call end within a bounded time.
func (p *verifyPriority) begin() (end func()) {
	v := &pendingVerify{time.Now(), make(chan struct{})}
	p.latest.Store(v)
	return func() { close(v.done) }
}

// apply is the only caller of Raft.Apply. It first waits for the end of an overdue check, or of ctx. It returns the state machine's response.
func (p *verifyPriority) apply(ctx context.Context, r *raft.Raft, cmd []byte, timeout time.Duration) (any, error) {
	if v := p.latest.Load(); v != nil && time.Since(v.began) >= verifyPatience {
		select {
		case <-v.done:
		case <-ctx.Done():
		}
	}
	f := r.Apply(cmd, timeout)
	if err := f.Error(); err != nil {
		return nil, err
	}
	return f.Response(), nil
}
