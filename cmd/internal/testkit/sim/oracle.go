package sim

import (
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// How much an observation may lag behind the truth.
const (
	// slack covers the way of a frame to a client, and the rounding of time_ms.
	slack = 250 * time.Millisecond
	// hushMax is the longest silence of a node after which it surely still holds its lease: the time to live less one
	// interval of renewal and the time of one request.
	hushMax = 2 * time.Second
	// recovery is how long after a silence a client may go on believing in an attachment that is over.
	recovery = 15 * time.Second
)

// sure returns when a client surely held an attachment on a live node, by what it saw and what was done to nodes and clients.
// An attachment that lasts to the end lasts until then.
func (h *History) sure(a Attachment) []checker.Span {
	if a.Confirmed.IsZero() {
		return nil
	}
	whole := checker.Span{From: a.Confirmed, To: a.Left}
	if a.Left.IsZero() {
		whole.To = h.End
	}
	rest := []checker.Span{whole}
	for _, o := range h.Outages {
		if o.Node != a.Node && o.Client != a.Client {
			continue
		}
		from, to := o.From, o.To.Add(recovery)
		switch {
		case o.Kind == CutOff:
			// The clients of a node that is cut off hear from it that they must go; until then they are attached.
			continue
		case o.To.IsZero(), o.Kind == Dead:
			to = whole.To
			if !o.To.IsZero() && !o.To.After(whole.From) {
				continue // before this attachment
			}
		case o.To.Sub(o.From) > hushMax:
		case whole.To.Before(o.From) || whole.To.After(o.To.Add(slack)):
			continue
		default:
			// What ended the attachment was said during the silence, and heard when that was over.
			to = whole.To
		}
		rest = slices.DeleteFunc(split(rest, from, to), func(i checker.Span) bool { return !i.From.Before(i.To) })
	}
	return rest
}

// split takes [from, to) out of each interval.
func split(in []checker.Span, from, to time.Time) []checker.Span {
	var out []checker.Span
	for _, i := range in {
		if !from.Before(i.To) || !i.From.Before(to) {
			out = append(out, i)
			continue
		}
		before, after := i, i
		before.To, after.From = from, to
		out = append(out, before, after)
	}
	return out
}
