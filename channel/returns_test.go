package channel

import (
	"testing"
	"time"

	"innkeeper/channel/event"
	"innkeeper/channel/frame"
)

func TestChannelWaitsForDisconnectedClients(t *testing.T) {
	const start, grace = time.Hour, 30 * time.Second
	type report struct {
		gateway           Gateway
		present, departed int32
	}
	for name, c := range map[string]struct {
		reports        []report // one per second, after two subscribers have attached to gwA
		moved, deleted bool     // after the reports
		want           time.Duration
	}{
		"both leave":                       {reports: []report{{gwA, 0, 0}}, want: time.Second + 5*time.Second},
		"neither returns":                  {reports: []report{{gwA, 0, 2}}, want: time.Second + grace},
		"one is away when the other goes":  {reports: []report{{gwA, 1, 1}, {gwA, 0, 0}}, want: time.Second + grace},
		"one of two returns and leaves":    {reports: []report{{gwA, 0, 2}, {gwB, 1, 0}, {gwB, 0, 0}}, want: time.Second + grace},
		"both return and leave":            {reports: []report{{gwA, 0, 2}, {gwB, 2, 0}, {gwB, 0, 0}}, want: 3*time.Second + 5*time.Second},
		"a return within one registration": {reports: []report{{gwA, 2, 1}, {gwA, 0, 0}}, want: 2*time.Second + 5*time.Second},
		"the channel moves":                {reports: []report{{gwA, 1, 1}}, moved: true, want: time.Second + grace},
		"the app is deleted":               {reports: []report{{gwA, 0, 2}}, deleted: true, want: time.Second},
	} {
		profile := &Profile{Settings: Settings{VacateDelay: 5 * time.Second, IdleClose: time.Hour}}
		s, now := NewState("app", "chat", profile, Stamp{}), Moment{Since: start, Leased: true}
		for i, r := range append([]report{{gwA, 2, 0}}, c.reports...) {
			now.Since = start + time.Duration(i)*time.Second
			m := &frame.Register{Version: uint64(i + 1), Counts: frame.Counts{frame.Connections: r.present, frame.Subscribers: r.present}}
			if r.departed > 0 {
				m.Departures = &frame.Departures{RemainMs: grace.Milliseconds(), Attachments: r.departed, Subscribers: r.departed}
			}
			s.EndBatch(s.Step(now, Input{Kind: InRegister, From: r.gateway, Register: m}, nil))
			if i == 0 {
				s.Step(now, Input{Kind: InCommitted, Done: event.Occupied}, nil)
			}
		}
		if c.moved {
			timers := s.Timers(now)
			s = NewState("app", "chat", profile, Stamp{})
			s.Restore(now, true)
			s.InheritTimers(now, timers)
			s.Step(now, Input{Kind: InBarrierPassed}, nil)
		}
		in := Input{Kind: InTick}
		if c.deleted {
			in = Input{Kind: InSettings, Profile: &Profile{Settings: Settings{NoReturn: true}}}
		}
		for vacated := false; !vacated && now.Since < start+time.Minute; in = (Input{Kind: InTick}) {
			for _, e := range s.Step(now, in, nil) {
				vacated = vacated || e.Kind == Propose && e.Event == event.Vacated
			}
			if !vacated {
				now.Since = max(s.Wake(), now.Since+1)
			}
		}
		if got := now.Since - start; got != c.want {
			t.Errorf("%s: vacated after %v, want %v", name, got, c.want)
		}
	}
}

// No tick has an effect before the answer, so one that is overdue would be repeated without a pause.
func TestRestoredChannelSleepsWhileItWaitsForAPermit(t *testing.T) {
	in := newInterpreter(false)
	for _, line := range []string{"settings lifecycle", "publish", "commit", "takeover", "barrier", "limit on", "publish"} {
		in.run(line)
	}
	if at := in.state.Wake(); at != 0 || !in.state.extras.awaitsPermit() {
		t.Errorf("the channel wakes at %v after:\n%s", at, in.out.String())
	}
}
