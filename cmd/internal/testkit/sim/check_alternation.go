package sim

import (
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// CheckAlternation judges G1 over the log: besides what [checker.Alternation] asks, seq grows by one from 1, every event has
// an id, and a vacated lies at least the vacate delay behind its occupied.
func CheckAlternation(h *History) []Violation {
	l := list{promise: "G1", found: plain(checker.Alternation(h.Log()))}
	last, open := uint64(0), make(map[string]Event)
	for _, e := range h.Log() {
		for h.OtherApps[last+1] {
			last++
		}
		if e.Seq != last+1 {
			l.add(e.Channel, "seq %d follows %d", e.Seq, last)
		}
		last = e.Seq
		if e.ID == "" {
			l.add(e.Channel, "event %d has no id", e.Seq)
		}
		if e.Type == Occupied {
			open[e.Channel] = e
		} else if d, delay := at(e).Sub(at(open[e.Channel])), h.Delay(e.Channel); d < delay-time.Millisecond {
			l.add(e.Channel, "%v comes %v after its occupied, sooner than the delay of %v", e, d, delay)
		}
	}
	return l.found
}

// CheckSameLog judges that all nodes tell one history.
func CheckSameLog(h *History) []Violation { return plain(checker.SameLog(h.Logs...)) }
