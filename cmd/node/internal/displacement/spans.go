// Package displacement records in the partition log when serials were ahead of the clock. A serial no longer shows that once the clock has
// caught up, and a node that takes over a channel may never have seen it.
package displacement

import (
	"slices"

	"innkeeper/channel"
)

const (
	// reserveMs is how far a span extends beyond the serial that has caused it, so that the next serials need no write.
	reserveMs = 5000
	// maxSpans bounds the row. Beyond it, the two oldest spans are joined, which only makes readers more cautious.
	maxSpans = 16
)

// span is a period in which publishes got serials that were later than their times, up to UntilMs.
type span struct {
	FromMs  int64 `json:"from"`
	UntilMs int64 `json:"until"`
	// Timeline is that of the latest restore before the span, or empty.
	Timeline string `json:"timeline,omitempty"`
}

// includes allows for the differences between clocks, and for publishes just before the span was noticed.
func (s span) includes(ms int64) bool {
	return s.FromMs-channel.AheadTolerance.Milliseconds() <= ms && ms <= s.UntilMs
}

// spans are ordered and do not overlap.
type spans []span

// at returns the span that includes a time, or the zero span.
func (list spans) at(ms int64) span {
	for _, s := range slices.Backward(list) {
		if s.includes(ms) {
			return s
		}
	}
	return span{}
}

// with returns the spans after another has been added.
func (list spans) with(added span) (next spans) {
	for _, s := range list {
		switch {
		case s.UntilMs < added.FromMs, added.UntilMs < s.FromMs:
			next = append(next, s)
		case s.FromMs <= added.FromMs:
			added = span{s.FromMs, max(s.UntilMs, added.UntilMs), s.Timeline}
		default:
			added.UntilMs = max(s.UntilMs, added.UntilMs)
		}
	}
	later := slices.IndexFunc(next, func(s span) bool { return added.FromMs < s.FromMs })
	if later < 0 {
		later = len(next)
	}
	next = slices.Insert(next, later, added)
	if len(next) > maxSpans {
		next[1].FromMs = next[0].FromMs
		return next[1:]
	}
	return next
}
