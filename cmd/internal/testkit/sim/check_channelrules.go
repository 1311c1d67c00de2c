package sim

import "slices"

// CheckChannelRules judges G4 for message, presence and occupancy rules. Messages can be lost together with all their replicas, so it
// compares with the channels at the end: the target has accepted all that they retain, for the first time in the order of their history, and
// the newest counts that it has accepted are the current ones.
func CheckChannelRules(h *History) []Violation {
	l := list{promise: "G4"}
	type key struct {
		rule, channel string
		Posting
	}
	firstAccepted, counts := map[key]int{}, map[string]ChannelEvent{}
	for i, e := range h.ChannelEvents {
		for _, p := range []*Posting{e.Message, e.Presence} {
			if p != nil && firstAccepted[key{e.Rule, e.Channel, *p}] == 0 {
				firstAccepted[key{e.Rule, e.Channel, *p}] = i + 1
			}
		}
		if e.Occupancy != nil && e.TimeMs >= counts[e.Channel].TimeMs {
			counts[e.Channel] = e
		}
	}
	for _, r := range h.Retained {
		latest := 0
		for i, p := range r.Postings {
			switch at := firstAccepted[key{r.Rule, r.Channel, p}]; {
			case at == 0:
				l.add(r.Channel, "rule %s never delivered %+v, which the channel retains", r.Rule, p)
			case at < latest && !slices.Contains(r.Postings[:i], p):
				l.add(r.Channel, "rule %s delivered %+v before an earlier event", r.Rule, p)
			default:
				latest = max(latest, at)
			}
		}
	}
	for _, c := range h.Counts {
		if !slices.Contains(h.ChannelRules, occupancyRule) || c.Node != 0 || c.At.Before(h.Quiet) {
			continue
		}
		for _, m := range metricNames {
			if got := counts[c.Channel].Occupancy[m]; got != c.Metrics[m] {
				l.add(c.Channel, "rule %s last delivered %s = %d, and the channel has %d", occupancyRule, m, got, c.Metrics[m])
			}
		}
	}
	return l.found
}
