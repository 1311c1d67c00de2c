package checker

import (
	"strings"
	"testing"
	"time"
)

func TestContainment(t *testing.T) {
	second := func(n int) time.Time { return time.Unix(int64(1000+n), 0) }
	clean := func() *Containment {
		return &Containment{
			Publishes: []Publish{
				{ID: "a", Channel: "c", Node: "n1", Sent: second(1), Acked: second(1)},
				{ID: "b", Channel: "c", Node: "n2", Sent: second(10), Refusal: "disk full"},
				{ID: "c", Channel: "c", Node: "n1", Sent: second(11), Acked: second(12)},
				{ID: "d", Channel: "c", Node: "n2", Sent: second(13), Acked: second(15)},
				{ID: "e", Channel: "c", Node: "n1", Sent: second(16), Acked: second(50)},
			},
			Disconnects: []Disconnect{{Node: "n1", At: second(12)}, {Node: "n2", At: second(30)}},
			Faults:      []NodeFault{{Node: "n1", Kind: "hang", From: second(10), To: second(20), ResumeWithin: ResumeLimit}},
			Readings:    []Reading{{At: second(40), Channels: map[string][]string{"c": {"a", "c", "d"}}}},
		}
	}
	history := func(ids ...string) func(*Containment) {
		return func(c *Containment) { c.Readings[0].Channels["c"] = ids }
	}
	for _, tc := range []struct {
		want  string
		plant func(*Containment)
	}{
		{"", func(*Containment) {}},
		{"", history("a", "b", "c", "d", "e")},
		{"", func(c *Containment) { // the next fault interrupts one of the final probes
			c.Publishes = append(c.Publishes, Publish{ID: "f", Channel: "c", Node: "n2", Sent: second(20)})
		}},
		{"lost: 1", history("a", "d")},
		{"lost: 3", history()},
		{"duplicated", history("a", "c", "d", "c")},
		{"duplicated", history("a", "b", "b", "c", "d")},
		{"invented", history("a", "c", "d", "z")},
		{"disconnected", func(c *Containment) { c.Disconnects[1].At = second(19) }},
		{"unavailable", func(c *Containment) { c.Publishes[3].Acked = second(16) }},
		{"unavailable", func(c *Containment) { c.Publishes[3].Acked = time.Time{} }},
		{"nothing was published", func(c *Containment) { c.Faults[0].From = second(14) }},
	} {
		c := clean()
		tc.plant(c)
		found := c.Check()
		if tc.want == "" && len(found) > 0 || tc.want != "" && (len(found) != 1 || !strings.HasPrefix(found[0].What, tc.want)) {
			t.Errorf("got %v, want %q", found, tc.want)
		}
	}
}
