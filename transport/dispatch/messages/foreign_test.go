package messages

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch"
)

func TestOnlyProvenPublishesAreForeign(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	in := func(d time.Duration) int64 { return now.Add(d).UnixMilli() }
	list := []*frame.Delivery{{TimeMs: in(10 * time.Minute)}, {TimeMs: in(time.Hour)}, {TimeMs: in(0)}}
	added := dispatch.Rule{Since: in(0), Start: dispatch.Start{Added: true}}
	for name, c := range map[string]struct {
		rule dispatch.Rule
		then func(*Engine, *ruleStart)
		want int
	}{
		"added":                 {added, nil, 2},
		"known from a boot":     {dispatch.Rule{Since: in(0)}, nil, 0},
		"created long ago":      {dispatch.Rule{Since: in(-time.Hour), Start: added.Start}, nil, 0},
		"created with the date": {dispatch.Rule{Since: in(time.Hour), Start: dispatch.Start{Ms: in(0), Added: true, Corrected: true}}, nil, 0},
		"wrong again":           {added, func(e *Engine, _ *ruleStart) { e.NoteTime(in(time.Hour), false) }, 0},
		"another owner":         {added, func(e *Engine, _ *ruleStart) { e.TermBegan() }, 0},
		"gone back past its start": {dispatch.Rule{Start: dispatch.Start{Ms: in(30 * time.Minute)}}, func(e *Engine, s *ruleStart) {
			s.learn(&dispatch.Rule{Start: dispatch.Start{Ms: in(0), Corrected: true}}, now, &e.peaks)
		}, 1},
		"gone back twice": {dispatch.Rule{Start: dispatch.Start{Ms: in(30 * time.Minute)}}, func(e *Engine, s *ruleStart) {
			e.NoteTime(in(10*time.Minute), true)
			s.learn(&dispatch.Rule{Start: dispatch.Start{Ms: in(0), Corrected: true}}, now, &e.peaks)
		}, 0},
	} {
		e, start := &Engine{}, newRuleStart()
		start.learn(&c.rule, now, &e.peaks)
		if c.then != nil {
			c.then(e, start)
		}
		if got := start.countForeign(list, &e.peaks); got != c.want {
			t.Errorf("%s: %d publishes are foreign, want %d", name, got, c.want)
		}
	}
}
