package history

import (
	"fmt"
	"slices"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// sliceSource is the disk of one channel, in order.
type sliceSource []Stored

func (s sliceSource) Read(_ frame.Position, r StoredRange, yield func(serial.Stamp, []byte) bool) error {
	order := slices.All[sliceSource]
	if r.Backwards {
		order = slices.Backward[sliceSource]
	}
	for _, p := range order(s) {
		if r.After.Less(p.At) && (r.Until.IsZero() || !r.Until.Less(p.At)) && !yield(p.At, p.Data) {
			break
		}
	}
	return nil
}

func (s sliceSource) Changes(_ frame.Position, from, to serial.Stamp, yield func(of, at serial.Stamp, data []byte) bool) error {
	for _, p := range s { // the tests change only one publish, so this is also the order by target
		for _, of := range p.Of {
			if !of.Less(from) && !to.Less(of) && !yield(of, p.At, p.Data) {
				return nil
			}
		}
	}
	return nil
}

func (sliceSource) Trimmed(frame.Position) serial.Stamp { return serial.Stamp{} }

func text(s string, e *frame.Edit) frame.Message {
	if s == "" {
		return frame.Message{Edit: e}
	}
	return frame.Message{Kind: frame.StringData, Data: []byte(s), Edit: e}
}

// TestPagesHoldWhatMessagesHaveBecome: a page has no more of a message than is asked for, however often that was changed.
func TestPagesHoldWhatMessagesHaveBecome(t *testing.T) {
	const appends, notes = 10_000, 500
	at, upTo := frame.Position{App: "app", Name: "room"}, serial.At(1_800_000_000_000, 0)
	var list []Stored
	add := func(id string, messages ...frame.Message) (given string) {
		given = serial.At(1_700_000_000_000+int64(len(list)), 0).Format("x")
		if e := messages[0].Edit; e != nil {
			e.Version = given + ":000"
		}
		list = append(list, Encode(&frame.Delivery{ID: id, Serial: given, Messages: messages}))
		return given
	}
	first := add("created", text("x", nil), text("another", nil))
	created := first + ":000"
	for i := range 5 {
		add(fmt.Sprint("other", i), text("!", &frame.Edit{Action: frame.MessageAppend, Serial: first + ":001"}))
	}
	for i := range appends {
		add(fmt.Sprint("append", i), text("x", &frame.Edit{Action: frame.MessageAppend, Serial: created}))
	}
	for i := range notes {
		add(fmt.Sprint("note", i), text("", &frame.Edit{Action: frame.Annotate, Serial: created, Type: "a:total.v1"}))
	}
	disk := sliceSource(list)

	whole := frame.Lookup{What: frame.LookupMessage, Serial: created}
	some := func(what frame.LookupWhat, after int) frame.Lookup {
		return frame.Lookup{What: what, Serial: created, After: after, Limit: 10}
	}
	for name, c := range map[string]struct {
		ask  frame.Lookup
		read func(q *frame.Lookup) (*Page, error)
		want string // the length of the first text, or an id; how many; more
	}{
		"history": {whole, func(*frame.Lookup) (*Page, error) {
			return readHistory(disk, at, &Read{history: &frame.History{}, upTo: upTo})
		}, "10001 1 false"},
		"a change": {whole, func(*frame.Lookup) (*Page, error) {
			return readMessages(disk, at, []string{created}, serial.Stamp{}, upTo)
		}, "10001 1 false"},
		"the message": {whole, func(q *frame.Lookup) (*Page, error) { return readLookup(disk, at, q, upTo) }, "10001 1 false"},
		"versions": {some(frame.LookupVersions, 9000), func(q *frame.Lookup) (*Page, error) {
			return readLookup(disk, at, q, upTo)
		}, "9001 10 true"},
		"the last versions": {some(frame.LookupVersions, 9995), func(q *frame.Lookup) (*Page, error) {
			return readLookup(disk, at, q, upTo)
		}, "9996 6 false"},
		"annotations": {some(frame.LookupAnnotations, 400), func(q *frame.Lookup) (*Page, error) {
			return readLookup(disk, at, q, upTo)
		}, "note400 10 true"},
	} {
		p, err := c.read(&c.ask)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(p.buf.entries) + len(p.buf.entries[0].existingRecord(0).versions); n > 13 {
			t.Errorf("%s: the page holds %d publishes and versions", name, n)
		}
		c.ask.After -= p.skipped
		r := p.buf.lookup(&c.ask, &frame.HistoryResult{})
		first := any(len(r.Deliveries[0].Messages[0].Data))
		if c.ask.What == frame.LookupAnnotations {
			first = r.Deliveries[0].ID
		}
		if got := fmt.Sprint(first, " ", len(r.Deliveries), " ", r.More); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if s := r.Deliveries[0].Messages[0].Edit.Summary; c.ask.What == frame.LookupMessage && string(s) != `{"a:total.v1":{"total":500}}` {
			t.Errorf("%s: the summary is %s", name, s)
		}
	}
}
