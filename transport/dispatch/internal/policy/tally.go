package policy

import (
	"sync"
	"time"

	"innkeeper/transport/dispatch"
)

// Tally holds the status of one rule. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	status dispatch.RuleStatus
}

// With calls fn while no other call is running.
func (t *Tally) With(fn func(*dispatch.RuleStatus)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fn(&t.status)
}

// Copy returns the status.
func (t *Tally) Copy() (s dispatch.RuleStatus) {
	t.With(func(r *dispatch.RuleStatus) { s = *r })
	return s
}

// Skip counts events that will never be delivered.
func (t *Tally) Skip(n uint64) { t.With(func(s *dispatch.RuleStatus) { s.Skipped += n }) }

// Gap counts a gap.
func (t *Tally) Gap() { t.With(func(s *dispatch.RuleStatus) { s.Gaps++ }) }

// Attempt counts a request.
func (t *Tally) Attempt() { t.With(func(s *dispatch.RuleStatus) { s.Attempts++ }) }

// Accepted counts n delivered events, of which the last has the given sequence number.
func (t *Tally) Accepted(n int, last uint64) {
	t.With(func(s *dispatch.RuleStatus) { s.Sent += uint64(n); s.LastSent = max(s.LastSent, last) })
}

// Failed counts a failed request.
func (t *Tally) Failed(now time.Time, err error) {
	t.With(func(s *dispatch.RuleStatus) { s.CountFailure(now, err) })
}
