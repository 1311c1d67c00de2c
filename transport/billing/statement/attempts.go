package statement

import (
	"context"
	"slices"

	"innkeeper/transport/billing/meter"
)

// These bound the cursor's row while an old cycle keeps failing.
const (
	maxAttempts   = 1000
	maxUnfinished = 100
)

// attempts is the set of bills for which a statement may have been written. It distinguishes a lost statement from an overdue one.
type attempts struct {
	ThroughMs int64   `json:"through_ms,omitempty"` // all ends up to this time
	Later     []int64 `json:"later,omitempty"`      // further ends; immutable
	// Unfinished has the batches of the other ends, oldest first. It is immutable.
	Unfinished []accountRange `json:"unfinished,omitempty"`
}

// accountRange stands for the bills of one period whose account IDs are from First to Last.
type accountRange struct {
	Period meter.Period `json:"period"`
	First  string       `json:"first"`
	Last   string       `json:"last"`
}

func (a attempts) hasEnd(endMs int64) bool {
	return endMs <= a.ThroughMs || slices.Contains(a.Later, endMs)
}

func (a attempts) has(r accountRange) bool {
	return a.hasEnd(r.Period.ToMs) || slices.ContainsFunc(a.Unfinished, func(o accountRange) bool { return o.contains(r) })
}

func (r accountRange) contains(o accountRange) bool {
	return r.Period == o.Period && r.First <= o.First && o.Last <= r.Last
}

// through adds all ends up to a time, and drops redundant entries.
func (a attempts) through(ms int64) attempts {
	a.ThroughMs = max(a.ThroughMs, ms)
	a.Later = slices.DeleteFunc(slices.Clone(a.Later), func(endMs int64) bool { return endMs <= ms })
	a.Unfinished = slices.DeleteFunc(slices.Clone(a.Unfinished), func(r accountRange) bool { return a.hasEnd(r.Period.ToMs) })
	return a
}

// finish replaces the ranges of an end, if it has any, with the whole end.
func (a attempts) finish(endMs int64) attempts {
	if !slices.ContainsFunc(a.Unfinished, func(r accountRange) bool { return r.Period.ToMs == endMs }) {
		return a
	}
	a.Later = append(slices.Clip(a.Later), endMs)
	if len(a.Later) > maxAttempts {
		return a.through(slices.Min(a.Later))
	}
	return a.through(a.ThroughMs)
}

// with adds a range.
func (a attempts) with(r accountRange) attempts {
	a.Unfinished = append(slices.DeleteFunc(slices.Clone(a.Unfinished), r.contains), r)
	if len(a.Unfinished) > maxUnfinished {
		return a.finish(a.Unfinished[0].Period.ToMs)
	}
	return a
}

// recordAttempt must succeed before a statement is written.
func (p *pass) recordAttempt(ctx context.Context, r accountRange) error {
	if p.cursor.Attempts.has(r) {
		return nil
	}
	next := p.cursor
	next.Attempts = next.Attempts.with(r)
	return p.saveCursor(ctx, next)
}

// attemptsBefore returns the attempts that can have preceded the last of a number of losses.
func (c cursor) attemptsBefore(losses int) attempts {
	if losses == c.Losses {
		return c.BeforeLoss
	}
	return c.Attempts
}
