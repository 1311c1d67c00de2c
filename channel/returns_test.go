package channel

import (
	"strings"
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
		"both leave":                      {reports: []report{{gwA, 0, 0}}, want: time.Second + 5*time.Second},
		"neither returns":                 {reports: []report{{gwA, 0, 2}}, want: time.Second + grace},
		"one is away when the other goes": {reports: []report{{gwA, 1, 1}, {gwA, 0, 0}}, want: time.Second + grace},
		"one of two returns and leaves":   {reports: []report{{gwA, 0, 2}, {gwB, 1, 0}, {gwB, 0, 0}}, want: time.Second + grace},
		"two visitors come and go":        {reports: []report{{gwA, 0, 2}, {gwB, 2, 0}, {gwB, 0, 0}}, want: time.Second + grace},
		"a visitor in one registration":   {reports: []report{{gwA, 2, 1}, {gwA, 0, 0}}, want: time.Second + grace},
		"the channel moves":               {reports: []report{{gwA, 1, 1}}, moved: true, want: time.Second + grace},
		"the app is deleted":              {reports: []report{{gwA, 0, 2}}, deleted: true, want: time.Second},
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
			if timers == nil {
				t.Errorf("%s: the channel waits for nobody", name)
				continue
			}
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

// gwB reports a new connection of a user, and then gwA reports that it has disconnected its own. The new one leaves a second later.
func TestArrivalBeforeTheReportOfADeparture(t *testing.T) {
	const gwA, gwB = 1, 2
	for name, c := range map[string]struct {
		arrivedAgo, leftAgo time.Duration // at the time of the report
		reporter            Gateway
		returned            bool
	}{
		"a return":                          {40 * time.Millisecond, 50 * time.Millisecond, gwA, true},
		"the gateway's clock is ahead":      {50 * time.Millisecond, 0, gwA, true},
		"a slow report":                     {9 * time.Second, 10 * time.Second, gwA, true},
		"the clock is further ahead":        {50 * time.Millisecond, -400 * time.Millisecond, gwA, true},
		"a slow report from such a clock":   {300 * time.Millisecond, -100 * time.Millisecond, gwA, false},
		"an arrival during a short silence": {5 * time.Second, 12 * time.Second, gwA, true},
		"a visitor who came first":          {time.Second, 50 * time.Millisecond, gwA, false},
		"a visitor during a long silence":   {time.Second, 28 * time.Second, gwA, false},
		"the departed client's own arrival": {10 * time.Millisecond, 5 * time.Millisecond, gwB, false},
	} {
		in := newInterpreter(false)
		for _, line := range []string{
			"settings members grace=30s delay=5s", "register gateway=1 subscribers=1 conn=c1 user=ada", "commit all", "wait for=60s",
			"register gateway=2 subscribers=1 conn=c2 user=ada", "wait for=" + c.arrivedAgo.String(),
		} {
			in.run(line)
		}
		left := event.Departure{TimeMs: in.now.UnixMs - c.leftAgo.Milliseconds(), Reason: event.ReasonNodeShutdown}
		lost, other := "c1", "gateway=2 conn=c2"
		if c.reporter == 2 {
			lost, other = "c2", "gateway=1 conn=c1"
		}
		in.step(Input{Kind: InRegister, From: c.reporter, Register: &frame.Register{
			Version:    100,
			Holds:      []frame.Hold{{ConnID: lost, State: frame.HoldOver}},
			Departures: &frame.Departures{RemainMs: 30_000, Attachments: 1, Subscribers: 1, Members: []frame.DepartedMember{{ClientID: "ada"}}},
			Endings:    []frame.Ending{{Left: left, Grace: frame.ReconnectGrace, Attached: true, Subscriber: true, Users: []string{"ada"}}},
		}})
		for _, line := range []string{"wait for=1s", "register " + other + " state=over", "wait for=10s"} {
			in.run(line)
		}
		if removed := strings.Contains(in.out.String(), "propose member_removed ada"); removed != c.returned {
			t.Errorf("%s: removed after the delay is %v, want %v", name, removed, c.returned)
		}
	}
}

func TestConnectionThatResumesBeforeTheReportOfItsDeparture(t *testing.T) {
	in := newInterpreter(false)
	run := func(lines ...string) {
		for _, line := range lines {
			in.run(line)
		}
	}
	run("settings members grace=75s delay=5s", "register gateway=1 subscribers=1 conn=c1 user=ada", "commit all", "wait for=20s",
		"register gateway=2 subscribers=1 conn=c1 era=1 user=ada")
	left := event.Departure{TimeMs: in.now.UnixMs, Reason: event.ReasonNodeShutdown}
	in.step(Input{Kind: InRegister, From: 1, Register: &frame.Register{
		Version:    2,
		Holds:      []frame.Hold{{ConnID: "c1", State: frame.HoldLost}},
		Departures: &frame.Departures{RemainMs: 75_000, Attachments: 1, Subscribers: 1, Members: []frame.DepartedMember{{ClientID: "ada"}}},
		Endings:    []frame.Ending{{Left: left, Grace: frame.ReconnectGrace, Attached: true, Subscriber: true, Users: []string{"ada"}}},
	}})
	run("register gateway=2 conn=c1 era=1 state=over", "wait for=7s")
	if out := in.out.String(); !strings.Contains(out, "propose member_removed ada") {
		t.Errorf("the user is still awaited after a goodbye:\n%s", out)
	}
}

func TestRecordedArrivalsAreReleasedWhenIdle(t *testing.T) {
	in := newInterpreter(false)
	for _, line := range []string{"settings grace=75s delay=5s", "register gateway=1 subscribers=1", "commit all", "register gateway=1 subscribers=2"} {
		in.run(line)
	}
	if in.state.extras.returns() != nil {
		t.Error("arrivals are recorded although all clients are on one gateway")
	}
	in.run("register gateway=2 subscribers=1")
	if in.state.extras.returns() == nil {
		t.Fatal("an arrival on a second gateway is not recorded")
	}
	in.run("wait for=16s")
	if in.state.extras.returns() != nil {
		t.Error("the arrivals are still kept after 16 seconds")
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
