package sim

import (
	"testing"
	"time"
)

// TestChannelRulesSurviveTheirOwner kills two nodes in turn while the target is down, so their successors must deliver the backlog.
func TestChannelRulesSurviveTheirOwner(t *testing.T) {
	t.Parallel()
	schedule := Schedule{
		{At: 2 * time.Second, Kind: HookDown, Mode: HookError, For: 24 * time.Second},
		{At: 10 * time.Second, Kind: KillNode, Node: 1, For: 3 * time.Second},
		{At: 22 * time.Second, Kind: KillNode, Node: 2, For: 3 * time.Second},
	}
	h, found := inBubble(t, 2, Options{ChannelRules: true, Dialects: 1, Hasty: true}, func(s *Sim) (*History, []Violation) { return s.Run(schedule) })
	if len(found) > 0 {
		Report(t.Output(), 2, schedule, h, found)
		t.Fail()
	}
	checked := map[string]int{}
	for _, r := range h.Retained {
		checked[r.Rule] += len(r.Postings)
	}
	t.Logf("checked %v against %d accepted events", checked, len(h.ChannelEvents))
	if checked[messageRule] == 0 || checked[presenceRule] == 0 || len(h.Counts) == 0 {
		t.Error("the scenario is vacuous")
	}
}

func TestCheckChannelRules(t *testing.T) {
	a, b := Posting{ID: "a"}, Posting{ID: "b"}
	message := func(p Posting) ChannelEvent { return ChannelEvent{Rule: messageRule, Channel: "room:0", Message: &p} }
	count := func(ms int64, n int) ChannelEvent {
		return ChannelEvent{Rule: occupancyRule, Channel: "room:0", TimeMs: ms, Occupancy: map[string]int{"connections": n}}
	}
	for name, c := range map[string]struct {
		accepted   []ChannelEvent
		violations int
	}{
		"duplicates and a late count": {[]ChannelEvent{message(a), message(b), message(a), count(2, 1), count(1, 5)}, 0},
		"a missing message":           {[]ChannelEvent{message(b), count(1, 1)}, 1},
		"the wrong order":             {[]ChannelEvent{message(b), message(a), count(1, 1)}, 1},
		"stale counts":                {[]ChannelEvent{message(a), message(b), count(1, 1), count(2, 5)}, 1},
	} {
		h := &History{
			ChannelRules: []string{occupancyRule}, ChannelEvents: c.accepted, Retained: []Retained{{messageRule, "room:0", []Posting{a, b}}},
			Counts: []Count{{Channel: "room:0", Metrics: map[string]int{"connections": 1}}},
		}
		if found := CheckChannelRules(h); len(found) != c.violations {
			t.Errorf("%s: found %v", name, found)
		}
	}
}
