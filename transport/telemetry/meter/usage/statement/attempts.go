package statement

import (
	"context"
	"slices"
)

// maxAttempts bounds the cursor's row while an old cycle keeps failing.
const maxAttempts = 1000

// attempts is the set of cycle ends for which a statement may have been written. It distinguishes a lost statement from an overdue one.
type attempts struct {
	ThroughMs int64   `json:"through_ms,omitempty"` // all ends up to this time
	Later     []int64 `json:"later,omitempty"`      // immutable
}

func (a attempts) has(endMs int64) bool {
	return endMs <= a.ThroughMs || slices.Contains(a.Later, endMs)
}

// through adds all ends up to a time.
func (a attempts) through(ms int64) attempts {
	return attempts{max(a.ThroughMs, ms), slices.DeleteFunc(slices.Clone(a.Later), func(endMs int64) bool { return endMs <= ms })}
}

// with adds one end.
func (a attempts) with(endMs int64) attempts {
	a.Later = append(slices.Clip(a.Later), endMs)
	if len(a.Later) > maxAttempts {
		return a.through(slices.Min(a.Later))
	}
	return a
}

// recordAttempt must succeed before a statement is written.
func (p *pass) recordAttempt(ctx context.Context, endMs int64) error {
	if p.cursor.Attempts.has(endMs) {
		return nil
	}
	next := p.cursor
	next.Attempts = next.Attempts.with(endMs)
	return p.saveCursor(ctx, next)
}

// attemptsBefore returns the attempts that can have preceded the last of a number of losses.
func (c cursor) attemptsBefore(losses int) attempts {
	if losses == c.Losses {
		return c.BeforeLoss
	}
	return c.Attempts
}
