package channel

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
)

var mutable = Settings{VacateDelay: 5 * time.Second, IdleClose: 60 * time.Second, OccupancyInterval: 2 * time.Second, Retention: 2 * time.Minute, Mutable: true}

// publish gives a publish to the state and returns its answer and what gateway A was delivered.
func (st *stand) publish(p frame.Publish) (a *frame.Published, d *frame.Delivery) {
	st.t.Helper()
	p.App, p.Name, p.Req = "app", "room", 7
	for _, e := range st.s.Step(st.now, Input{Kind: InPublish, From: gwB, Publish: &p}, nil) {
		switch m := e.Message.(type) {
		case *frame.Published:
			a = m
		case *frame.Delivery:
			if e.Replicas == 0 && e.To == gwA {
				d = m
			}
		}
	}
	return a, d
}

func (st *stand) edit(id string, m frame.Message) (*frame.Published, *frame.Delivery) {
	st.t.Helper()
	return st.publish(frame.Publish{ID: id, ConnID: "conn", Messages: []frame.Message{m}, MaxBytes: 100})
}

func (st *stand) lookup(what frame.LookupWhat, serial string) *frame.HistoryResult {
	st.t.Helper()
	return st.s.Step(st.now, Input{Kind: InLookup, From: gwA, Lookup: &frame.Lookup{What: what, Serial: serial}}, nil)[0].Message.(*frame.HistoryResult)
}

// watched is a stand with a subscriber at gateway A.
func watched(t *testing.T, s Settings) *stand {
	st := newStand(t, s)
	st.step(reg(gwA, 1, 1, 1, ""), "occupy").step(committed)
	return st
}

func text(s string, e *frame.Edit) frame.Message {
	m := frame.Message{Edit: e}
	if s != "" {
		m.Kind, m.Data = frame.StringData, []byte(s)
	}
	return m
}

func TestMessagesAreChanged(t *testing.T) {
	st := watched(t, mutable)
	a, _ := st.publish(frame.Publish{ID: "c:0", ConnID: "c", Messages: []frame.Message{
		{Name: "greeting", ClientID: "alice", Kind: frame.StringData, Data: []byte("hello"), Extras: []byte(`{"a":1}`)}, {Name: "other"},
	}})
	created, serial := st.now.UnixMs, a.Serial+":000"
	st.after(time.Second)
	st.say(gwB, "later", "later")
	st.after(time.Second)

	a, d := st.edit("c:1", text("hi", &frame.Edit{Action: frame.MessageUpdate, Serial: serial, By: "alice", Description: "short", Metadata: []byte(`{"why":"x"}`)}))
	m := d.Messages[0]
	want := frame.Edit{Action: frame.MessageUpdate, Serial: serial, CreatedMs: created, Version: a.Serial + ":000", VersionMs: st.now.UnixMs, By: "alice", Description: "short", Metadata: []byte(`{"why":"x"}`)}
	if m.Name != "greeting" || m.ClientID != "alice" || string(m.Data) != "hi" || string(m.Extras) != `{"a":1}` || !reflect.DeepEqual(*m.Edit, want) {
		t.Errorf("the update is delivered as %+v, %+v", m, m.Edit)
	}
	_, d = st.edit("c:2", text(" there", &frame.Edit{Action: frame.MessageAppend, Serial: serial}))
	if m := d.Messages[0]; string(m.Data) != " there" || string(m.Edit.Whole.Data) != "hi there" || m.Edit.Action != frame.MessageAppend {
		t.Errorf("the append is delivered as %+v, %+v", m, m.Edit)
	}
	_, d = st.edit("c:3", text("!", &frame.Edit{Action: frame.MessageAppend, Serial: serial}))
	if m := d.Messages[0]; string(m.Edit.Whole.Data) != "hi there!" {
		t.Errorf("the second append is delivered as %+v", m.Edit.Whole)
	}

	// As it is now stands where it was.
	if got := texts(st.recall(frame.History{})); got != "hi there! later" {
		t.Errorf("history has %q", got)
	}
	if got := texts(st.recall(frame.History{Backwards: true})); got != "later hi there!" {
		t.Errorf("history has %q backwards", got)
	}
	if got := texts(st.recall(frame.History{Raw: true})); got != "hello later hi  there !" {
		t.Errorf("what was published is %q", got)
	}
	raw := st.recall(frame.History{Raw: true}).Deliveries
	for i, want := range []string{"hi there", "hi there!"} {
		if w := raw[3+i].Messages[0].Edit.Whole; w == nil || string(w.Data) != want {
			t.Errorf("append %d told later has %+v, want %q", i, w, want)
		}
	}
	if r := st.lookup(frame.LookupMessage, serial); string(r.Deliveries[0].Messages[0].Data) != "hi there!" || r.Deliveries[0].Messages[0].Edit.CreatedMs != created {
		t.Errorf("the message is %+v", r.Deliveries[0].Messages[0])
	}
	if got := texts(st.lookup(frame.LookupVersions, serial)); got != "hello hi hi there hi there!" {
		t.Errorf("the versions are %q", got)
	}
	if r := st.lookup(frame.LookupVersions, strings.TrimSuffix(serial, "0")+"1"); len(r.Deliveries) != 1 || r.Deliveries[0].Messages[0].Name != "other" {
		t.Errorf("the other message of the publish has %+v", r.Deliveries)
	}

	st.edit("c:4", text("", &frame.Edit{Action: frame.MessageDelete, Serial: serial}))
	r := st.recall(frame.History{})
	if m := r.Deliveries[0].Messages[0]; m.Edit.Action != frame.MessageDelete || string(m.Data) != "hi there!" || m.ID != "c:4:0" || r.Deliveries[0].Messages[1].Edit != nil {
		t.Errorf("deleted it is %+v, %+v", m, m.Edit)
	}
	if again, d := st.edit("c:4", text("", &frame.Edit{Action: frame.MessageDelete, Serial: serial})); d != nil || again.Refusal != frame.Accepted {
		t.Errorf("said again: %+v, %+v", again, d)
	}
	st.after(mutable.Retention)
	if r := st.lookup(frame.LookupMessage, serial); r.Refusal != frame.NotFound {
		t.Errorf("after the retention: %+v", r)
	}
}

func TestChangesAreRefused(t *testing.T) {
	st := watched(t, mutable)
	a, _ := st.publish(frame.Publish{ID: "c:0", Messages: []frame.Message{{ClientID: "alice", Kind: frame.StringData, Data: []byte("hello")}}})
	serial := a.Serial + ":000"
	_, _ = st.publish(frame.Publish{ID: "c:1", Ephemeral: true, Messages: []frame.Message{{Name: "gone"}}})
	passing := st.s.History().Bounds().HighWatermark.Format("x") + ":000"
	for name, c := range map[string]struct {
		p    frame.Publish
		want frame.Refusal
	}{
		"another index":     {frame.Publish{Messages: []frame.Message{text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: a.Serial + ":001"})}}, frame.NotFound},
		"another series":    {frame.Publish{Messages: []frame.Message{text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: strings.Replace(serial, "@", "@z", 1)})}}, frame.NotFound},
		"no serial":         {frame.Publish{Messages: []frame.Message{text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: "x"})}}, frame.NotFound},
		"not kept":          {frame.Publish{Messages: []frame.Message{text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: passing})}}, frame.NotFound},
		"another's":         {frame.Publish{OwnOnly: true, Messages: []frame.Message{text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: serial, By: "bob"})}}, frame.NotOwn},
		"own":               {frame.Publish{OwnOnly: true, Messages: []frame.Message{text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: serial, By: "alice"})}}, frame.Accepted},
		"too large":         {frame.Publish{MaxBytes: 8, Messages: []frame.Message{text("abc", &frame.Edit{Action: frame.MessageAppend, Serial: serial})}}, frame.TooLarge},
		"other encoding":    {frame.Publish{Messages: []frame.Message{{Kind: frame.StringData, Data: []byte("1"), Encoding: "json", Edit: &frame.Edit{Action: frame.MessageAppend, Serial: serial}}}}, frame.NotAppendable},
		"binary":            {frame.Publish{Messages: []frame.Message{{Kind: frame.BinaryData, Data: []byte("1"), Edit: &frame.Edit{Action: frame.MessageAppend, Serial: serial}}}}, frame.NotAppendable},
		"annotated nothing": {frame.Publish{Messages: []frame.Message{{Edit: &frame.Edit{Action: frame.Annotate, Type: "a:total.v1", Serial: passing}}}}, frame.NotFound},
	} {
		c.p.ID = "id " + name
		if a, d := st.publish(c.p); a.Refusal != c.want || (d != nil) != (c.want == frame.Accepted) {
			t.Errorf("%s: %+v, delivered %v", name, a, d)
		}
	}
	st = watched(t, keeping)
	serial = st.say(gwB, "id", "x") + ":000"
	if a, _ := st.edit("e", text("x", &frame.Edit{Action: frame.MessageUpdate, Serial: serial})); a.Refusal != frame.NotMutable {
		t.Errorf("where messages do not change: %+v", a)
	}
}

func TestEphemeralIsDeliveredAndNotKept(t *testing.T) {
	st := watched(t, keeping)
	st.say(gwB, "a", "a")
	p := frame.Publish{ID: "e", Ephemeral: true, Messages: []frame.Message{{Kind: frame.StringData, Data: []byte("e")}}}
	first, d := st.publish(p)
	if d == nil || string(d.Messages[0].Data) != "e" {
		t.Fatalf("delivered %+v", d)
	}
	if again, d := st.publish(p); d != nil || again.Serial != first.Serial {
		t.Errorf("said again: %+v, delivered %v", again, d)
	}
	_, next := st.publish(frame.Publish{ID: "b", Messages: []frame.Message{{Kind: frame.StringData, Data: []byte("b")}}})
	if next.Prev != frame.SerialPosition(first.Serial) {
		t.Errorf("what follows comes after %s", next.Prev)
	}
	for _, q := range []frame.History{{}, {Raw: true}, {Backwards: true, Limit: 2}} {
		if got := texts(st.recall(q)); got != "a b" && got != "b a" {
			t.Errorf("kept: %q", got)
		}
	}
	if r := st.recall(frame.History{After: first.Serial, Raw: true}); !r.Complete || texts(r) != "b" {
		t.Errorf("behind it: %q, complete %v", texts(r), r.Complete)
	}
	// While the copy of what came before it is waited for, it waits as well, and what is copied is its id.
	st.copies(st.waits(), 3)
	st.wants(Input{Kind: InBacklog, Stream: 3}, "grow, grow, grow")
	st.copies(3, 0)
	st.wants(pubID(gwB, "x"), "copy")
	p.ID = "f"
	effects := st.s.Step(st.now, Input{Kind: InPublish, From: gwB, Publish: &p}, nil)
	if len(effects) != 1 || effects[0].Replicas == 0 || len(effects[0].Message.(*frame.Delivery).Messages) != 0 {
		t.Fatalf("waiting: %+v", effects)
	}
	effects = st.s.Step(st.now, Input{Kind: InReplicated, Stream: 3, UpTo: st.s.History().Bounds().Last}, nil)
	if d := effects[2].Message.(*frame.Delivery); d.ID != "f" || len(d.Messages) != 1 {
		t.Errorf("copied: %+v", effects)
	}
}

func TestAnnotationsAreSummarised(t *testing.T) {
	type note struct {
		typ, name, client string
		count             int64
		away              bool
	}
	for name, c := range map[string]struct {
		notes []note
		want  string
	}{
		"total": {[]note{{typ: "a:total.v1"}, {typ: "a:total.v1", client: "x"}, {typ: "a:total.v1"}, {typ: "a:total.v1", away: true}},
			`{"a:total.v1":{"total":2}}`},
		"flag": {[]note{{typ: "a:flag.v1", client: "x"}, {typ: "a:flag.v1", client: "y"}, {typ: "a:flag.v1", client: "x"}, {typ: "a:flag.v1", client: "x", away: true}},
			`{"a:flag.v1":{"total":1,"clientIds":["y"],"clipped":false}}`},
		"distinct": {[]note{{typ: "a:distinct.v1", name: "👍", client: "x"}, {typ: "a:distinct.v1", name: "❤", client: "x"}, {typ: "a:distinct.v1", name: "👍", client: "y"}, {typ: "a:distinct.v1", name: "👍", client: "y"}},
			`{"a:distinct.v1":{"👍":{"total":2,"clientIds":["x","y"],"clipped":false},"❤":{"total":1,"clientIds":["x"],"clipped":false}}}`},
		"distinct taken away": {[]note{{typ: "a:distinct.v1", name: "👍", client: "x"}, {typ: "a:distinct.v1", name: "❤", client: "x"}, {typ: "a:distinct.v1", name: "👍", client: "x", away: true}, {typ: "a:distinct.v1", name: "👍", client: "z", away: true}},
			`{"a:distinct.v1":{"❤":{"total":1,"clientIds":["x"],"clipped":false}}}`},
		"unique": {[]note{{typ: "a:unique.v1", name: "1", client: "x"}, {typ: "a:unique.v1", name: "2", client: "y"}, {typ: "a:unique.v1", name: "2", client: "x"}},
			`{"a:unique.v1":{"2":{"total":2,"clientIds":["y","x"],"clipped":false}}}`},
		"unique taken away": {[]note{{typ: "a:unique.v1", name: "1", client: "x"}, {typ: "a:unique.v1", name: "2", client: "y"}, {typ: "a:unique.v1", client: "x", away: true}},
			`{"a:unique.v1":{"2":{"total":1,"clientIds":["y"],"clipped":false}}}`},
		"multiple": {[]note{{typ: "a:multiple.v1", name: "1", client: "x"}, {typ: "a:multiple.v1", name: "1", client: "x", count: 9}, {typ: "a:multiple.v1", name: "1", client: "y", count: 5}, {typ: "a:multiple.v1", name: "1", count: 2}, {typ: "a:multiple.v1", name: "1", client: "y", away: true}},
			`{"a:multiple.v1":{"1":{"total":12,"clientIds":{"x":10},"totalUnidentified":2,"clipped":false,"totalClientIds":1}}}`},
		"several types": {[]note{{typ: "b:total.v1"}, {typ: `a"b:flag.v1`, client: "x"}},
			`{"b:total.v1":{"total":1},"a\"b:flag.v1":{"total":1,"clientIds":["x"],"clipped":false}}`},
		"nothing left": {[]note{{typ: "a:total.v1"}, {typ: "a:total.v1", away: true}, {typ: "a:total.v1", away: true}}, `{}`},
	} {
		t.Run(name, func(t *testing.T) {
			st := watched(t, mutable)
			serial := st.say(gwB, "id", "x") + ":000"
			last := ""
			for i, n := range c.notes {
				e := &frame.Edit{Action: frame.Annotate, Serial: serial, Type: n.typ, Count: n.count}
				if n.away {
					e.Action = frame.Unannotate
				}
				a, d := st.edit(fmt.Sprint("n", i), frame.Message{Name: n.name, ClientID: n.client, Edit: e})
				if a.Refusal != frame.Accepted {
					t.Fatal(a.Refusal)
				}
				last = string(d.Messages[0].Edit.Summary)
			}
			if last != c.want {
				t.Errorf("summary %s\nwant    %s", last, c.want)
			}
			for i, d := range st.recall(frame.History{Raw: true}).Deliveries[1:] {
				want := ""
				if i == len(c.notes)-1 {
					want = c.want
				}
				if got := string(d.Messages[0].Edit.Summary); got != want {
					t.Errorf("annotation %d of %d told later: %s, want %q", i, len(c.notes), got, want)
				}
			}
			kept := string(st.lookup(frame.LookupMessage, serial).Deliveries[0].Messages[0].Edit.Summary)
			if kept != c.want && c.want != "{}" {
				t.Errorf("the message has %s", kept)
			}
			if n := len(st.lookup(frame.LookupAnnotations, serial).Deliveries); n != len(c.notes) {
				t.Errorf("%d annotations of %d are listed", n, len(c.notes))
			}
		})
	}
}

// TestMissedAnnotationsFitInOneAnswer: a client that missed many reactions to a message is sent their summary once. It is long when there are
// many clients.
func TestMissedAnnotationsFitInOneAnswer(t *testing.T) {
	st := watched(t, mutable)
	serial := st.say(gwB, "id", "x") + ":000"
	const notes = 250
	for i := range notes {
		typ := "a:flag.v1"
		if i == notes-1 {
			typ = "receipt" // no summary counts it
		}
		st.edit(fmt.Sprint("n", i), frame.Message{ClientID: fmt.Sprint("a client with a long id ", i), Edit: &frame.Edit{Action: frame.Annotate, Serial: serial, Type: typ}})
	}
	for _, backwards := range []bool{false, true} {
		r, with := st.recall(frame.History{Raw: true, Backwards: backwards}), []string(nil)
		for _, d := range r.Deliveries {
			if e := d.Messages[0].Edit; e != nil && e.Summary != nil {
				with = append(with, d.ID)
			}
		}
		if len(r.Deliveries) != notes+1 || r.More || len(with) != 1 || with[0] != fmt.Sprint("n", notes-2) {
			t.Errorf("backwards %v: %d publishes, more: %v; those with a summary are %v", backwards, len(r.Deliveries), r.More, with)
		}
	}
}

func TestLongSummariesAreClipped(t *testing.T) {
	st := watched(t, mutable)
	serial := st.say(gwB, "id", "x") + ":000"
	var summary string
	for i := range annotations.SummaryClients + 3 {
		_, d := st.edit(fmt.Sprint("n", i), frame.Message{ClientID: fmt.Sprint("client", i), Edit: &frame.Edit{Action: frame.Annotate, Serial: serial, Type: "a:flag.v1"}})
		summary = string(d.Messages[0].Edit.Summary)
	}
	if !strings.Contains(summary, `"total":203`) || !strings.Contains(summary, `"clipped":true`) || strings.Count(summary, "client") != annotations.SummaryClients+1 {
		t.Errorf("%.200s", summary)
	}
}

func TestSummariesHaveBounds(t *testing.T) {
	var s annotations.Summary
	for i := range 2 * annotations.SummaryNames {
		s.Take(&frame.Message{Name: fmt.Sprint("n", i), ClientID: "c", Edit: &frame.Edit{Action: frame.Annotate, Type: "a:distinct.v1"}})
		s.Take(&frame.Message{ClientID: "c", Edit: &frame.Edit{Action: frame.Annotate, Type: fmt.Sprint("t", i, ":flag.v1")}})
	}
	if n := strings.Count(string(s.Text()), `"total"`); n != annotations.SummaryNames+annotations.SummaryTypes-1 {
		t.Errorf("%d entries", n)
	}
	s.Take(&frame.Message{Name: "n0", ClientID: "c", Edit: &frame.Edit{Action: frame.Unannotate, Type: "a:distinct.v1"}})
	s.Take(&frame.Message{Name: "late", ClientID: "c", Edit: &frame.Edit{Action: frame.Annotate, Type: "a:distinct.v1"}})
	if !strings.Contains(string(s.Text()), `"late"`) {
		t.Error("what becomes free is not used again")
	}
}

// A summary goes along with every annotation, so large names must not make it large without end.
func TestSummariesHaveBytes(t *testing.T) {
	for _, method := range []string{annotations.FlagV1, annotations.DistinctV1, annotations.UniqueV1, annotations.MultipleV1} {
		var s annotations.Summary
		for i := range 500 {
			long := fmt.Sprint(strings.Repeat("\x01", 1000), i)
			s.Take(&frame.Message{Name: fmt.Sprint("few", i%3), ClientID: long, Edit: &frame.Edit{Action: frame.Annotate, Type: "a:" + method}})
			s.Take(&frame.Message{Name: long, ClientID: long, Edit: &frame.Edit{Action: frame.Annotate, Type: "b:" + method}})
			s.Take(&frame.Message{ClientID: "c", Edit: &frame.Edit{Action: frame.Annotate, Type: fmt.Sprint(i%40, long, ":", method)}})
		}
		b := s.Text()
		if !json.Valid(b) || len(b) > 90_000 {
			t.Errorf("%s: %d bytes, valid JSON: %v", method, len(b), json.Valid(b))
		}
		if !strings.Contains(string(b), `"clipped":true`) {
			t.Errorf("%s: nothing is said to be clipped", method)
		}
	}
}

// Whatever was changed and annotated, a successor that has the copy shows the same as the owner did, also when it goes on.
func TestSuccessorKnowsWhatBecameOfMessages(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		settings := mutable
		settings.Retention = time.Duration(rapid.IntRange(1, 60).Draw(rt, "retention")) * time.Second
		st := watched(t, settings)
		st.copies(st.waits(), 3)
		copy := newFollower(settings, Stamp{})
		var serials []string
		take := func(effects []Effect) (a *frame.Published) {
			for _, e := range effects {
				if e.Replicas != 0 {
					part, err := frame.DecodeToHost(frame.AppendToHost(nil, &frame.CopyPart{Stream: 3, App: "app", Name: "room", Old: e.Backlog, Deliveries: []*frame.Delivery{e.Message.(*frame.Delivery)}}))
					if err != nil {
						rt.Fatal(err)
					}
					copy.add(part.(*frame.CopyPart), settings, st.now.Since, st.now.UnixMs)
				}
				if p, ok := e.Message.(*frame.Published); ok {
					a = p
				}
			}
			return a
		}
		step := 0
		act := func() {
			step++
			p := &frame.Publish{App: "app", Name: "room", Req: 7, ID: fmt.Sprint("id", step)}
			var about string
			if len(serials) > 0 {
				about = rapid.SampledFrom(serials).Draw(rt, "about")
			}
			data := rapid.SampledFrom([]string{"", "a", "bc"}).Draw(rt, "data")
			client := rapid.SampledFrom([]string{"", "x", "y"}).Draw(rt, "client")
			kind := rapid.SampledFrom([]string{"create", "update", "delete", "append", "append", "note", "unnote", "ephemeral"}).Draw(rt, "kind")
			switch kind {
			case "update":
				p.Messages = []frame.Message{text(data, &frame.Edit{Action: frame.MessageUpdate, Serial: about})}
			case "delete":
				p.Messages = []frame.Message{text(data, &frame.Edit{Action: frame.MessageDelete, Serial: about})}
			case "append":
				p.Messages = []frame.Message{text(data, &frame.Edit{Action: frame.MessageAppend, Serial: about})}
			case "note", "unnote":
				e := &frame.Edit{Action: frame.Annotate, Serial: about, Type: rapid.SampledFrom([]string{"t:total.v1", "t:unique.v1", "t:multiple.v1"}).Draw(rt, "type")}
				if kind == "unnote" {
					e.Action = frame.Unannotate
				}
				p.Messages = []frame.Message{{Name: rapid.SampledFrom([]string{"1", "2"}).Draw(rt, "name"), ClientID: client, Edit: e}}
			default:
				p.Ephemeral = kind == "ephemeral"
				p.Messages = []frame.Message{text(data, nil), text("second", nil)}
			}
			a := take(st.s.Step(st.now, Input{Kind: InPublish, From: gwB, Publish: p}, nil))
			if p.Messages[0].Edit == nil {
				serials = append(serials, a.Serial+":000", a.Serial+":001")
			} else if about == "" && a.Refusal != frame.NotFound {
				rt.Fatalf("a change of nothing: %v", a.Refusal)
			}
		}
		take(st.s.Step(st.now, Input{Kind: InBacklog, Stream: 3}, nil))
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			act()
			st.after(time.Duration(rapid.IntRange(0, 3000).Draw(rt, "wait")) * time.Millisecond)
		}
		next := NewState("app", "room", st.s.profile, Stamp{})
		copy.Expire(st.now.time())
		next.Adopt(&copy.Replica, false)
		none := func(effects []Effect) (a *frame.Published) {
			a, _ = effects[len(effects)-1].Message.(*frame.Published)
			return a
		}
		st.copies(st.waits(), 0)
		for range 5 {
			compare(rt, st, &next, serials)
			step++
			about := ""
			if n := len(serials); n > 0 {
				about = serials[n-1]
			}
			p := frame.Publish{App: "app", Name: "room", ID: fmt.Sprint("id", step), Messages: []frame.Message{text("z", &frame.Edit{Action: frame.MessageAppend, Serial: about})}}
			q := p
			one := none(st.s.Step(st.now, Input{Kind: InPublish, From: gwB, Publish: &p}, nil))
			two := none(next.Step(st.now, Input{Kind: InPublish, From: gwB, Publish: &q}, nil))
			if one.Refusal != two.Refusal {
				rt.Fatalf("a change is answered with %v by the owner and %v by its successor", one.Refusal, two.Refusal)
			}
			st.after(time.Second)
		}
		compare(rt, st, &next, serials)
	})
}

func compare(rt *rapid.T, st *stand, next *State, serials []string) {
	show := func(s *State, in Input) string {
		r := *s.Step(st.now, in, nil)[0].Message.(*frame.HistoryResult)
		out := fmt.Sprint(r.Refusal, r.More)
		for _, d := range r.Deliveries {
			for _, m := range d.Messages {
				out += fmt.Sprintf("\n%s %s %q", m.ID, d.ID, m.Data)
				if m.Edit != nil {
					e := *m.Edit
					if e.Whole != nil {
						out += fmt.Sprintf(" whole %q", e.Whole.Data)
					}
					out += fmt.Sprintf(" %d %s %s %s", e.Action, e.Serial, e.Version, e.Summary)
				}
			}
		}
		return out
	}
	inputs := []Input{{Kind: InHistory, From: gwA, History: &frame.History{}}, {Kind: InHistory, From: gwA, History: &frame.History{Raw: true}}}
	for _, s := range serials {
		for what := frame.LookupMessage; what <= frame.LookupAnnotations; what++ {
			inputs = append(inputs, Input{Kind: InLookup, From: gwA, Lookup: &frame.Lookup{What: what, Serial: s}})
		}
	}
	for _, in := range inputs {
		if one, two := show(&st.s, in), show(next, in); one != two {
			rt.Fatalf("the owner shows %s\nits successor %s", one, two)
		}
	}
}

// TestGrowingMessageOutlivesItsPublish: a text that is streamed stays whole when the memory has no room for its beginning any more, or that is
// too old. The next owner has it as well.
func TestGrowingMessageOutlivesItsPublish(t *testing.T) {
	for _, c := range []struct {
		appends int
		every   time.Duration
	}{{16_000, 5 * time.Millisecond}, {12, mutable.Retention / 2}} {
		st := watched(t, mutable)
		created, _ := st.publish(frame.Publish{ID: "created", Messages: []frame.Message{text("x", nil)}})
		more := text("x", &frame.Edit{Action: frame.MessageAppend, Serial: created.Serial + ":000"})
		for i := range c.appends {
			st.after(c.every)
			a, d := st.publish(frame.Publish{ID: fmt.Sprint("more", i), Messages: []frame.Message{more}})
			if a.Refusal != frame.Accepted || string(d.Messages[0].Data) != "x" || len(d.Messages[0].Edit.Whole.Data) != i+2 {
				t.Fatalf("append %d, one every %v: %+v, delivered %+v", i, c.every, a, d)
			}
		}
		if st.entries()[0].Delivery.Serial == created.Serial {
			t.Fatal("the publish of the message is still in memory")
		}
		replica := NewReplica(&mutable)
		for _, e := range st.entries() {
			replica.History().Add(e.Stamp, e.At, e.Delivery)
		}
		next := NewState("app", "room", st.s.profile, Stamp{})
		next.Adopt(&replica, false)
		for name, s := range map[string]*State{"owner": &st.s, "next owner": &next} {
			r := s.Step(st.now, Input{Kind: InHistory, From: gwA, History: &frame.History{}}, nil)[0].Message.(*frame.HistoryResult)
			if got := texts(r); got != strings.Repeat("x", c.appends+1) {
				t.Errorf("%s, %d appends every %v: the history has %d bytes of text", name, c.appends, c.every, len(got))
			}
		}
		st.after(mutable.Retention)
		if a, _ := st.publish(frame.Publish{ID: "late", Messages: []frame.Message{more}}); a.Refusal != frame.NotFound {
			t.Errorf("an append after the retention is answered with %+v", a)
		}
	}
}

// TestSurvivorsAreReadInPages: updated messages whose publishes have expired stand where they were, each once.
func TestSurvivorsAreReadInPages(t *testing.T) {
	st := watched(t, mutable)
	both, _ := st.publish(frame.Publish{ID: "both", Messages: []frame.Message{text("a", nil), text("b", nil)}})
	other := st.say(gwB, "other", "c")
	st.after(mutable.Retention / 2)
	for i, serial := range []string{both.Serial + ":000", both.Serial + ":001", other + ":000"} {
		st.edit(fmt.Sprint("edit", i), text(string("ABC"[i]), &frame.Edit{Action: frame.MessageUpdate, Serial: serial}))
	}
	st.after(mutable.Retention / 2)
	st.say(gwB, "last", "d")
	for _, backwards := range []bool{false, true} {
		q, got := frame.History{Backwards: backwards, Limit: 1}, ""
		for more := true; more; {
			r := st.recall(q)
			for _, d := range r.Deliveries {
				for _, m := range d.Messages {
					got += string(m.Data)
				}
				q.After, q.Until = d.Serial, ""
				if backwards {
					q.After, q.Until = "", d.Prev
				}
				got += " "
			}
			more = r.More && len(got) < 100
		}
		if want := map[bool]string{false: "AB C d ", true: "d C AB "}[backwards]; got != want {
			t.Errorf("backwards %v: %q, want %q", backwards, got, want)
		}
	}
}

// TestPagesCountWhatAppendsBring: each comes with all of its message, so a page with many of them would be too long for a frame.
func TestPagesCountWhatAppendsBring(t *testing.T) {
	st := watched(t, mutable)
	first, _ := st.publish(frame.Publish{ID: "first", Messages: []frame.Message{text(strings.Repeat("x", 100_000), nil)}})
	for i := range 20 {
		st.publish(frame.Publish{ID: fmt.Sprint("more", i), Messages: []frame.Message{text("!", &frame.Edit{Action: frame.MessageAppend, Serial: first.Serial + ":000"})}})
	}
	got, after := 0, first.Serial
	for more := true; more; {
		r := st.recall(frame.History{After: after, Raw: true})
		if n := len(frame.AppendToGateway(nil, r)); n > 2*resultBytes {
			t.Fatalf("a page has %d bytes", n)
		}
		got += len(r.Deliveries)
		after, more = r.Deliveries[len(r.Deliveries)-1].Serial, r.More
	}
	if got != 20 {
		t.Errorf("%d appends in all pages, want 20", got)
	}
}

// TestWhatIsWorkedOutAgainTakesNoMoreRoom: each deletion does that, and each takeover.
func TestWhatIsWorkedOutAgainTakesNoMoreRoom(t *testing.T) {
	st := watched(t, mutable)
	first := st.say(gwB, "first", "x")
	st.edit("more", text("y", &frame.Edit{Action: frame.MessageAppend, Serial: first + ":000"}))
	was := field(&st.s, "history", "buf", "bytes").Int()
	replica, _ := st.s.Detach()
	st.s.Adopt(&replica, false)
	if is := field(&st.s, "history", "buf", "bytes").Int(); is != was {
		t.Errorf("the history takes %d bytes, and took %d before", is, was)
	}
}

// TestDeletionCountsNoAnnotationTwice: not that which waits for its replicas meanwhile.
func TestDeletionCountsNoAnnotationTwice(t *testing.T) {
	st := watched(t, mutable)
	st.publish(frame.Publish{ID: "ann", Messages: []frame.Message{{Name: "m", ClientID: "ann"}}})
	kept, _ := st.publish(frame.Publish{ID: "bob", Messages: []frame.Message{{Name: "m", ClientID: "bob"}}})
	st.copies(3, 0)
	st.step(Input{Kind: InReplicated, Stream: 0})
	waits, _ := st.publish(frame.Publish{ID: "note", Messages: []frame.Message{{ClientID: "eve", Edit: &frame.Edit{Action: frame.Annotate, Serial: kept.Serial + ":000", Type: "like:total.v1"}}}})
	if waits != nil {
		t.Fatalf("the annotation does not wait for its replica: %+v", waits)
	}
	st.s.Step(st.now, Input{Kind: InForget, Forget: &Forgotten{App: "app", Name: "room", ClientID: "ann", UntilMs: st.now.UnixMs}}, nil)
	st.s.Step(st.now, Input{Kind: InReplicated, Stream: 3, UpTo: st.s.History().Bounds().Last}, nil)
	if r := st.lookup(frame.LookupAnnotations, kept.Serial+":000"); len(r.Deliveries) != 1 {
		t.Errorf("%d annotations, want 1", len(r.Deliveries))
	}
	if r := st.lookup(frame.LookupMessage, kept.Serial+":000"); !strings.Contains(string(r.Deliveries[0].Messages[0].Edit.Summary), `"total":1`) {
		t.Errorf("the summary is %s", r.Deliveries[0].Messages[0].Edit.Summary)
	}
}
