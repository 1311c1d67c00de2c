package channel

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// What a History names changes nothing, whatever it is: of two channels to which the same happens, of which one is asked
// all the time from true and invented serials, both say the same. And an answer is only complete for who may stand there.
func TestSerialsOfClientsChangeNothing(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		asked, quiet := newStand(t, keeping), newStand(t, keeping)
		both := []*stand{asked, quiet}
		begin := serial.At(asked.now.UnixMs-rapid.Int64Range(0, 300_000).Draw(rt, "since"), 0)
		floor := serial.At(asked.now.UnixMs-rapid.Int64Range(-5000, 300_000).Draw(rt, "floor"), 0)
		for _, st := range both {
			st.s = NewState("app", "room", st.s.profile, floor)
			st.s.Remember(begin, st.now.UnixMs)
		}
		given := []string{} // to publishes
		told := []string{}  // to gateways as well
		step := func(in func() Input) {
			var effects [2][]Effect
			for i, st := range both {
				effects[i] = st.s.Step(st.now, in(), nil)
			}
			if !reflect.DeepEqual(effects[0], effects[1]) {
				rt.Fatalf("it does\n%s\nand had it not been asked\n%s", long(effects[0]), long(effects[1]))
			}
			for _, e := range effects[0] {
				switch m := e.Message.(type) {
				case *frame.Published:
					given, told = append(given, m.Serial), append(told, m.Serial)
				case *frame.Registered:
					told = append(told, m.Serial)
				}
			}
		}
		var version uint64
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			switch rapid.IntRange(0, 9).Draw(rt, "what") {
			case 0, 1:
				id := fmt.Sprint("id", len(given))
				step(func() Input { return pubID(gwB, id) })
			case 2:
				version++
				seen := ""
				if len(told) > 0 {
					seen = rapid.SampledFrom(append(told, "")).Draw(rt, "seen")
				}
				flags := rapid.SampledFrom([]string{"", "c", "f", "cf"}).Draw(rt, "flags")
				from := rapid.SampledFrom([]Gateway{gwA, gwB}).Draw(rt, "from")
				step(func() Input {
					in := reg(from, version, 1, 1, flags)
					in.Register.Serial = seen
					return in
				})
				step(func() Input { return committed })
			case 3:
				d := time.Duration(rapid.IntRange(0, 100).Draw(rt, "seconds")) * time.Second
				for _, st := range both {
					st.after(d)
				}
				step(func() Input { return Input{Kind: InTick} })
			default:
				q := frame.History{App: "app", Name: "room", Raw: rapid.Bool().Draw(rt, "raw"), Backwards: rapid.IntRange(0, 4).Draw(rt, "direction") == 0}
				if len(told) > 0 && rapid.Bool().Draw(rt, "honest") {
					q.After = rapid.SampledFrom(told).Draw(rt, "after")
				} else {
					q.After = drawForged(rt, asked.now.UnixMs, told)
				}
				checkAnswer(rt, asked, &q, given)
			}
		}
	})
}

// long writes effects with all that is in their messages.
func long(effects []Effect) string {
	var list []string
	for _, e := range effects {
		list = append(list, fmt.Sprintf("%+v %+v", e, reflect.Indirect(reflect.ValueOf(e.Message))))
	}
	return strings.Join(list, "\n")
}

// drawForged is a serial that a client may make up.
func drawForged(rt *rapid.T, unixMs int64, told []string) string {
	p := serial.At(unixMs, uint16(rapid.SampledFrom([]int{0, 1, 2, 999 - 1, 999}).Draw(rt, "count")))
	switch rapid.IntRange(0, 4).Draw(rt, "kind") {
	case 0:
		p = serial.At(p.UnixMs()+rapid.Int64Range(-200_000, 200_000).Draw(rt, "ms"), counterOf(p))
	case 1:
		p = serial.At(rapid.SampledFrom([]int64{0, 1, 99_000_000_000_000 - 1, 99_000_000_000_000, 99_000_000_000_000 + 1, 99_999_999_999_999, 98_000_000_000_000}).Draw(rt, "ms"), counterOf(p))
	case 2: // right beside a true one
		if len(told) > 0 {
			p = serial.Parse(rapid.SampledFrom(told).Draw(rt, "beside"))
			if p = p.Next(); counterOf(p) > 999 {
				p = serial.At(p.UnixMs()+1, 0)
			}
		}
	case 3:
		return rapid.SampledFrom([]string{"", "whatever", "-", "@", "01700000000000-0a0@x"}).Draw(rt, "text")
	}
	return p.Format("forged")
}

// checkAnswer asks, and judges whether the answer may call itself complete.
func checkAnswer(rt *rapid.T, st *stand, q *frame.History, given []string) {
	r := st.s.Step(st.now, Input{Kind: InHistory, From: gwC, History: q}, nil)[0].Message.(*frame.HistoryResult)
	after := serial.Parse(q.After)
	if q.After == "" || q.Backwards || !r.Complete {
		return
	}
	real := slices.ContainsFunc(given, func(s string) bool { return serial.Parse(s) == after })
	switch {
	case st.s.History().Bounds().HighWatermark.Less(after):
		rt.Fatalf("complete behind %s, which is ahead of %s", q.After, r.Serial)
	case !real && !after.IsPoint() && after != st.s.History().Bounds().CompleteAfter && field(after, "bits").Uint() != field(&st.s, "history", "expired", "bits").Uint():
		rt.Fatalf("complete behind %s, which nobody was given", q.After)
	}
	want := 0
	for _, s := range given {
		want += map[bool]int{true: 1}[after.Less(serial.Parse(s))]
	}
	if len(r.Deliveries) != want {
		rt.Fatalf("complete behind %s with %d publishes, there were %d", q.After, len(r.Deliveries), want)
	}
}

// A channel of which nothing was kept has gone on for an owner before, for clients of a gateway that went with it. Whoever
// comes back with a point of that time has missed nothing.
func TestPointsOfAnOwnerBeforeAreBelow(t *testing.T) {
	st := newStand(t, keeping)
	begun := st.now.UnixMs // of the copy, which knows of no serial that is greater
	st.s = NewState("app", "room", st.s.profile, serial.At(begun, 0))
	point := serial.Point(begun + 20_000).Format("before")
	st.after(30 * time.Second)
	st.s.Remember(serial.At(begun-1000, 0), st.now.UnixMs)
	st.step(reg(gwA, 1, 1, 1, "c"), "occupy").step(committed, "confirm A v1 1/1")
	if r := st.recall(frame.History{After: point}); !r.Complete {
		t.Errorf("not complete behind %s, the channel is at %s", point, r.Serial)
	}
}

// A gateway's word moves a channel ahead, but not where no owner can have been.
func TestGatewaysSerialsAreBounded(t *testing.T) {
	for name, c := range map[string]struct {
		seen func(now int64) Stamp
		lost bool
	}{
		"a clock a little ahead": {func(now int64) Stamp { return serial.Point(now + 30_000) }, false},
		"at the bound":           {func(now int64) Stamp { return serial.Point(now + aheadMax.Milliseconds()) }, false},
		"beyond it":              {func(now int64) Stamp { return serial.Point(now + aheadMax.Milliseconds() + 1) }, true},
		"a year ahead":           {func(now int64) Stamp { return serial.Point(now + 365*86_400_000) }, true},
		"all that can be read":   {func(int64) Stamp { return serial.At(99_000_000_000_000, 999-1) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			st := newStand(t, keeping)
			st.s.Remember(serial.At(1, 0), st.now.UnixMs)
			seen := c.seen(st.now.UnixMs)
			in := reg(gwA, 1, 1, 1, "cf")
			in.Register.Serial = seen.Format("y")
			other := reg(gwB, 1, 1, 1, "cf")
			st.step(in, "occupy").step(other)
			for _, e := range st.s.Step(st.now, committed, nil) {
				r := e.Message.(*frame.Registered)
				if want := c.lost && e.To == gwA; r.Lost != want {
					t.Errorf("gateway %d was told that it lost something: %v, want %v", e.To, r.Lost, want)
				}
				if at := serial.Parse(r.Serial); c.lost == (at == seen) || at.UnixMs() > st.now.UnixMs+aheadMax.Milliseconds() {
					t.Errorf("it goes on from %s", r.Serial)
				}
			}
			last := ""
			for i := range 2000 {
				given := st.say(gwB, fmt.Sprint(i), "x")
				if given <= last || serial.Parse(given) == (Stamp{}) {
					t.Fatalf("%s follows %s", given, last)
				}
				last = given
			}
			if r := st.recall(frame.History{After: last}); !r.Complete {
				t.Errorf("the channel does not know its own serial %s", last)
			}
		})
	}
}

// More says that there is more to give: what was published before and is shown with the message it changed is not.
func TestMoreIsWhatWouldBeGiven(t *testing.T) {
	st := watched(t, mutable)
	old, _ := st.publish(frame.Publish{ID: "old", Messages: []frame.Message{text("old", nil)}})
	st.after(time.Minute)
	note := frame.Message{ClientID: "c", Edit: &frame.Edit{Action: frame.Annotate, Serial: old.Serial + ":000", Type: "a:flag.v1"}}
	if a, _ := st.edit("e", note); a.Refusal != frame.Accepted {
		t.Fatal(a.Refusal)
	}
	st.publish(frame.Publish{ID: "last", Messages: []frame.Message{text("last", nil)}})
	for kept, more := range []bool{true, false} {
		if r := st.recall(frame.History{Backwards: true, Limit: 1, Of: frame.OnlyMessages}); len(r.Deliveries) != 1 || r.More != more {
			t.Errorf("%d minutes later: %d publishes, more: %v; want one, %v", 1+kept, len(r.Deliveries), r.More, more)
		}
		st.after(70 * time.Second)
	}
}

func counterOf(s Stamp) uint16 {
	_, n := s.Parts()
	return n
}
