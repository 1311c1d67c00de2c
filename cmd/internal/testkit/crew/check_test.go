package crew

import (
	"strings"
	"testing"
	"time"
)

func TestCheckFindsEachViolation(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	for want, plant := range map[string]func(*Observed){
		"":                     func(*Observed) {},
		"two holders":          func(o *Observed) { o.Runs[0].Ended = at(6) },
		"does not increase":    func(o *Observed) { o.Runs[1].Token = 1 },
		"exceeds its capacity": func(o *Observed) { o.Runs = append(o.Runs, Run{Worker: "b", Channel: "y", Token: 3, Began: at(9)}) },
		"was accepted after":   func(o *Observed) { o.Publishes[1].Sent = at(7) },
		"the final publish":    func(o *Observed) { o.Runs[0].Refused = true },
		"no final run follows": func(o *Observed) { o.Runs[1].Ended = at(9) },
		"did not ask for":      func(o *Observed) { o.FinalRuns, o.Runs[1].Final = false, true },
	} {
		o := &Observed{
			Capacity: 1, FinalRuns: true, Settled: true,
			Runs:      []Run{{Worker: "a", Channel: "x", Token: 1, Began: at(1), Ended: at(5)}, {Worker: "b", Channel: "x", Token: 2, Began: at(5)}},
			Publishes: []Publish{{"x", 2, at(5), at(6)}, {"x", 1, at(4), at(8)}}, // concurrent, so either order is possible
		}
		plant(o)
		if found := o.Check(); want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !strings.Contains(found[0].What, want)) {
			t.Errorf("got %v, want %q", found, want)
		}
	}
}
