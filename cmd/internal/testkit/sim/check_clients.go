package sim

import (
	"fmt"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// lagMax is how long an attachment may go on being counted after its client gave it up: a socket that is cut off is
// found by pings.
const lagMax = 45 * time.Second

// seen is what clients saw, as package checker takes it. Only attachments that occupy their channel count.
func (h *History) seen() *checker.History {
	out := &checker.History{Log: h.Log(), Delay: h.Delay, Lag: lagMax, End: h.End}
	for _, a := range h.allAttachments() {
		if h.Holds(a.Channel, a.Modes) {
			out.Attachments = append(out.Attachments, checker.Attachment{
				Client: fmt.Sprint(a.Client), Node: fmt.Sprint(a.Node), Channel: a.Channel,
				Asked: a.Asked, Confirmed: a.Confirmed, Left: a.Left, Held: append([]checker.Span{}, h.sure(a)...),
			})
		}
	}
	return out
}

// CheckOrphans judges G2. When an attach was confirmed, its channel was occupied in the log. At the end, exactly the
// channels that somebody holds are occupied. And nothing was occupied without anybody asking.
func CheckOrphans(h *History) []Violation {
	seen := h.seen()
	return plain(slices.Concat(checker.Orphans(seen), checker.Invented(seen), checker.EndState(seen)))
}

// CheckFalseVacated judges G3: no client surely held a channel at any instant of the vacate delay before a vacated.
func CheckFalseVacated(h *History) []Violation { return plain(checker.FalseVacated(h.seen())) }

// CheckOrder asks of each channel whether its attaches, what clients surely held, and its events have an order at all
// that explains what everybody saw: G1, G2 and G3 by one rule, and by a search that knows nothing of the other checkers.
// The search is bounded by the clock, so it must run outside a bubble. How many channels were too much for it is returned
// besides.
func CheckOrder(h *History) (found []Violation, unknown int) {
	found, unknown = checker.Linear(h.seen(), h.received())
	return checker.LabelMembers(found), unknown
}
