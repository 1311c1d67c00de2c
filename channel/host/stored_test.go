package host

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// lasting are settings of a channel that is kept on disk for three days.
var lasting = channel.Settings{VacateDelay: time.Second, IdleClose: time.Minute, Retention: 2 * time.Minute, Known: 3 * time.Minute, Mutable: true, Persist: channel.Persist{Age: 72 * time.Hour}}

// shelf is a house whose channel outlives it.
func shelf(t *testing.T, disk *MemoryArchive) *house {
	latency := disk.latency
	disk.latency = 0 // serve does not wait for it
	h := newHouse(t, func(c *Config) {
		c.Archive = disk
		c.Settings = func(string, string) channel.Settings { return lasting }
	}).serve(boot1)
	disk.latency = latency
	return h
}

// put publishes messages and returns the answer, nil while there is none.
func (h *house) put(id string, messages ...frame.Message) *frame.Published {
	h.t.Helper()
	h.FromGateway(boot1, 0, h.epoch, &frame.Publish{App: "app", Name: "room", Req: 1, ID: id, Messages: messages, MsgSerial: frame.NoSerial})
	synctest.Wait()
	for _, m := range h.in.take(boot1) {
		if p, ok := m.(*frame.Published); ok {
			return p
		}
	}
	return nil
}

// say publishes a text and returns its serial.
func (h *house) say(text string) string {
	h.t.Helper()
	p := h.put("id-"+text, frame.Message{Kind: frame.StringData, Data: []byte(text)})
	if p == nil || p.Refusal != frame.Accepted {
		h.t.Fatalf("%q was answered with %+v", text, p)
	}
	return p.Serial
}

func (h *house) past(q frame.History) *frame.HistoryResult {
	h.t.Helper()
	q.App, q.Name, q.Req = "app", "room", 2
	h.FromGateway(boot1, 0, h.epoch, &q)
	synctest.Wait()
	return one[*frame.HistoryResult](h, boot1)
}

func (h *house) look(serial string, what frame.LookupWhat) *frame.HistoryResult {
	h.t.Helper()
	h.FromGateway(boot1, 0, h.epoch, &frame.Lookup{App: "app", Name: "room", Req: 3, Serial: serial + ":000", What: what})
	synctest.Wait()
	return one[*frame.HistoryResult](h, boot1)
}

func edit(action frame.Action, serial, text string) frame.Message {
	return frame.Message{Kind: frame.StringData, Data: []byte(text), Edit: &frame.Edit{Action: action, Serial: serial + ":000"}}
}

func TestAcknowledgedIsOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryArchive(50 * time.Millisecond)
		h := shelf(t, disk)
		time.Sleep(time.Second)
		if p := h.put("a", frame.Message{Data: []byte("a")}); p != nil {
			t.Fatalf("answered before it was on disk: %+v", p)
		}
		if r := h.past(frame.History{}); len(r.Deliveries) != 0 {
			t.Fatal("it can be seen before it is on disk")
		}
		time.Sleep(time.Second)
		if p := one[*frame.Published](h, boot1); p.Refusal != frame.Accepted {
			t.Fatalf("%+v", p)
		}
		disk.SetFull(true)
		if p := h.put("b", frame.Message{Data: []byte("b")}); p == nil || p.Refusal != frame.DiskFull {
			t.Fatalf("a full disk takes a message: %+v", p)
		}
	})
}

func TestHistoryOutlivesMemoryAndNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryArchive(0)
		h := shelf(t, disk)
		at := map[string]string{}
		for _, text := range strings.Fields("a b c d e") {
			at[text] = h.say(text)
			time.Sleep(20 * time.Hour / 5)
		}
		start := time.Now()
		check := func(when string) {
			t.Helper()
			for want, q := range map[string]frame.History{
				"a b c d e":  {},
				"e d c b a":  {Backwards: true},
				"e d (more)": {Backwards: true, Limit: 2},
				"c b (more)": {Backwards: true, Limit: 2, Until: at["c"]},
				"b a":        {Backwards: true, Limit: 2, Until: at["b"]},
				"a b (more)": {Limit: 2},
				"d e":        {After: at["c"], Raw: true},
				"":           {After: at["e"], Raw: true},
				"d e ":       {StartMs: start.Add(-9 * time.Hour).UnixMilli()},
				"b a ":       {EndMs: start.Add(-15 * time.Hour).UnixMilli(), Backwards: true},
			} {
				r := h.past(q)
				got := texts(r)
				if r.More {
					got += " (more)"
				}
				if got != strings.TrimSpace(want) || !r.Complete || r.Refusal != frame.Accepted {
					t.Errorf("%s, %+v: %q complete=%v %d, want %q", when, q, got, r.Complete, r.Refusal, want)
				}
			}
		}
		check("with an empty memory")
		last := h.say("f")
		if got := texts(h.past(frame.History{After: at["a"], Raw: true})); got != "b c d e f" {
			t.Error("memory and disk do not join:", got)
		}
		h.Close()
		h = shelf(t, disk.PowerFailure(0))
		if again := h.say("f"); again != last {
			t.Errorf("a publish that is retried after a power failure became another one: %s, %s", last, again)
		}
		if got := texts(h.past(frame.History{})); got != "a b c d e f" {
			t.Error(got)
		}
		if g := h.say("g"); !newerSerial(g, last) {
			t.Errorf("%s comes before %s", g, last)
		}
	})
}

func newerSerial(a, b string) bool { return serial.Parse(b).Less(serial.Parse(a)) }

func TestOldMessagesChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := shelf(t, NewMemoryArchive(time.Millisecond))
		say := func(id string, m frame.Message) string {
			t.Helper()
			h.FromGateway(boot1, 0, h.epoch, &frame.Publish{App: "app", Name: "room", Req: 1, ID: id, Messages: []frame.Message{m}, MsgSerial: frame.NoSerial})
			time.Sleep(10 * time.Millisecond)
			synctest.Wait()
			p := one[*frame.Published](h, boot1)
			if p.Refusal != frame.Accepted {
				t.Fatalf("%s: %d", id, p.Refusal)
			}
			return p.Serial
		}
		first := say("1", frame.Message{Kind: frame.StringData, Data: []byte("one")})
		other := say("2", frame.Message{Kind: frame.StringData, Data: []byte("two")})
		note := edit(frame.Annotate, first, "")
		note.Kind, note.Name, note.ClientID = frame.NoData, "like", "ann"
		note.Edit.Type, note.Edit.By = "reaction:unique.v1", "ann"
		for i := range 4 {
			time.Sleep(24 * time.Hour / 4)
			say(fmt.Sprint("append", i), edit(frame.MessageAppend, first, fmt.Sprint(" ", i)))
			say(fmt.Sprint("again", i), edit(frame.MessageAppend, first, "!"))
		}
		time.Sleep(time.Hour)
		noted := say("note", note)
		if d := h.past(frame.History{After: other, Raw: true}).Deliveries; len(d) != 9 || string(d[0].Messages[0].Edit.Whole.Data) != "one 0" || string(d[7].Messages[0].Edit.Whole.Data) != "one 0! 1! 2! 3!" {
			t.Errorf("what is appended to an old message does not come with the text that it had then: %+v", d)
		}
		check := func() {
			t.Helper()
			if got := texts(h.past(frame.History{})); got != "one 0! 1! 2! 3! two" {
				t.Error(got)
			}
			if n := len(h.look(first, frame.LookupVersions).Deliveries); n != 9 {
				t.Errorf("%d versions", n)
			}
			m := h.look(first, frame.LookupMessage).Deliveries[0].Messages[0]
			if string(m.Data) != "one 0! 1! 2! 3!" || !strings.Contains(string(m.Edit.Summary), "ann") {
				t.Errorf("%+v %s", m, m.Edit.Summary)
			}
			if r := h.look(first, frame.LookupAnnotations); len(r.Deliveries) != 1 || r.Deliveries[0].Serial != noted {
				t.Errorf("%+v", r)
			}
		}
		check()
		time.Sleep(time.Hour)
		check()
		if r := h.look("00001700000000-000@s", frame.LookupMessage); r.Refusal != frame.NotFound {
			t.Errorf("%+v", r)
		}
		if p := h.put("no", edit(frame.MessageUpdate, "00001700000000-000@s", "x")); p != nil && p.Refusal != frame.NotFound {
			t.Errorf("%+v", p)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := h.activations(); n != 0 {
			t.Errorf("%d channels stay in memory", n)
		}
	})
}

// TestStreamToAStoredMessageTakesLittleMemory: versions go when the appends that made them leave the memory.
func TestStreamToAStoredMessageTakesLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := shelf(t, NewMemoryArchive(0))
		first := h.say("a")
		time.Sleep(time.Hour)
		const appends = 600
		for i := range appends {
			if p := h.put(fmt.Sprint(i), edit(frame.MessageAppend, first, "a")); p == nil || p.Refusal != frame.Accepted {
				t.Fatalf("append %d: %+v", i, p)
			}
			time.Sleep(time.Second)
		}
		p := h.layout.Load().part(0)
		pos, _ := p.place("app", "room")
		p.mu.Lock()
		a := p.channels.find(pos)
		p.mu.Unlock()
		a.mu.Lock()
		kept := len(slices.Collect(a.state.History().Entries(channel.Stamp{})))
		versions := field(a.state.History(), "buf", "loaded", "entries", 0, "extra", "records", 0, "versions").Len()
		a.mu.Unlock()
		if versions > 2*kept {
			t.Errorf("%d versions are in memory, and %d publishes", versions, kept)
		}
		if m := h.look(first, frame.LookupMessage).Deliveries[0].Messages[0]; len(m.Data) != appends+1 {
			t.Errorf("the message has %d bytes, want %d", len(m.Data), appends+1)
		}
	})
}

// TestBatchChangesWhatItPushedOut: messages that come together may push one out of memory that others of them append to. The last one is about a
// message that has to be read in any case.
func TestBatchChangesWhatItPushedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := shelf(t, NewMemoryArchive(0))
		old := h.say("old")
		time.Sleep(time.Hour)
		first := h.say("a")
		release := h.occupyWorkers(2)
		for i, m := range []frame.Message{
			{Kind: frame.BinaryData, Data: make([]byte, historyBytes)}, edit(frame.MessageAppend, first, "b"), edit(frame.MessageAppend, first, "c"),
			edit(frame.MessageAppend, old, "!"),
		} {
			h.FromGateway(boot1, 0, h.epoch, &frame.Publish{App: "app", Name: "room", Req: uint64(i), ID: fmt.Sprint(i), Messages: []frame.Message{m}, MsgSerial: frame.NoSerial})
		}
		close(release)
		synctest.Wait()
		answers := h.in.take(boot1)
		for i, m := range answers {
			if p, ok := m.(*frame.Published); !ok || p.Refusal != frame.Accepted || p.Req != uint64(i) {
				t.Errorf("answer %d is %+v", i, m)
			}
		}
		if len(answers) != 4 {
			t.Errorf("%d answers, want 4", len(answers))
		}
		if m := h.look(first, frame.LookupMessage).Deliveries[0].Messages[0]; string(m.Data) != "abc" {
			t.Errorf("the message is %q, want abc", m.Data)
		}
	})
}

// grown is the text of a message as subscribers have it after the last append.
func (h *house) grown() (text string) {
	for _, m := range h.in.take(boot1) {
		if d, ok := m.(*frame.Delivery); ok && frame.Edits(d.Messages) && d.Messages[0].Edit.Whole != nil {
			text = string(d.Messages[0].Edit.Whole.Data)
		}
	}
	return text
}

// TestStoredMessageHasWhatItsBatchConfirms: a message leaves the memory while an append to it waits for the disk. The next append comes together
// with the confirmation.
func TestStoredMessageHasWhatItsBatchConfirms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryArchive(0)
		h := shelf(t, disk)
		h.attach(boot1, "room", 1)
		time.Sleep(time.Second)
		first := h.say("a")
		time.Sleep(lasting.Retention - time.Second)
		disk.latency = 50 * time.Millisecond
		if p := h.put("b", edit(frame.MessageAppend, first, "b")); p != nil {
			t.Fatalf("answered before it was on disk: %+v", p)
		}
		release := h.occupyWorkers(2)
		time.Sleep(2 * time.Second)
		h.FromGateway(boot1, 0, h.epoch, &frame.Publish{App: "app", Name: "room", ID: "c", Messages: []frame.Message{edit(frame.MessageAppend, first, "c")}, MsgSerial: frame.NoSerial})
		close(release)
		time.Sleep(time.Second)
		synctest.Wait()
		if got := h.grown(); got != "abc" {
			t.Errorf("subscribers have %q, want abc", got)
		}
	})
}

func TestMessagesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryArchive(0)
		h := shelf(t, disk)
		by := func(client, text string) frame.Message {
			return frame.Message{Kind: frame.StringData, Data: []byte(text), ClientID: client}
		}
		first := h.put("1", by("ann", "a"), by("bob", "b")).Serial
		h.put("2", by("ann", "c"))
		h.put("3", edit(frame.MessageAppend, first, "!"))
		synctest.Wait()
		f := channel.Forgotten{App: "app", ClientID: "ann", UntilMs: time.Now().UnixMilli()}
		h.Forget(f)
		disk.Forget(&f)
		time.Sleep(time.Second)
		h.put("4", by("ann", "d"))
		seen := func() (all string) {
			r := h.past(frame.History{})
			for _, d := range r.Deliveries {
				for _, m := range d.Messages {
					all += string(m.Data) + m.ClientID + " "
				}
			}
			return all
		}
		if got := strings.Join(strings.Fields(seen()), " "); got != "bbob dann" {
			t.Errorf("%q is left in memory", got)
		}
		if p := h.put("2", by("ann", "c")); p == nil || !strings.HasPrefix(seen(), " bbob") || strings.Contains(seen(), "cann") {
			t.Errorf("a publish that is retried comes back: %q", seen())
		}
		f = channel.Forgotten{App: "app", Name: "room", ClientID: "ann", UntilMs: time.Now().UnixMilli()}
		for _, c := range []struct {
			messages []frame.Message
			left     int
		}{{[]frame.Message{by("ann", "x")}, 0}, {[]frame.Message{by("bob", "x")}, 1}, {[]frame.Message{by("bob", "x"), by("ann", "y")}, 2}} {
			data := history.Encode(&frame.Delivery{Serial: first, Messages: c.messages}).Data
			left, err := history.Rewrite(data, f)
			n := 0
			if left != nil {
				m, _ := frame.DecodeToGateway(left)
				n = len(m.(*frame.Delivery).Messages)
			}
			if err != nil || n != c.left || strings.Contains(string(left), "ann") {
				t.Errorf("%+v: %d messages are left of it: %q %v", c.messages, n, left, err)
			}
		}
	})
}

// TestPastIsWholeWhileTheDiskGetsIt: what was published before a channel is kept on disk can be seen, though it is still on its way there.
func TestPastIsWholeWhileTheDiskGetsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, settings := NewMemoryArchive(0), lasting
		settings.Persist = channel.Persist{}
		h := newHouse(t, func(c *Config) {
			c.Archive = disk
			c.Settings = func(string, string) channel.Settings { return settings }
		}).serve(boot1)
		h.say("forgotten")
		time.Sleep(time.Hour)
		h.say("old")
		disk.latency, settings = 50*time.Millisecond, lasting
		h.Reconfigure()
		synctest.Wait()
		h.FromGateway(boot1, 0, h.epoch, &frame.History{App: "app", Name: "room", Req: 2})
		time.Sleep(time.Second)
		if r := one[*frame.HistoryResult](h, boot1); len(r.Deliveries) != 1 {
			t.Errorf("the past is %+v, want one publish", r)
		}
	})
}

// newStoredHouse is a house with a disk. Settings may change; Reconfigure applies them.
func newStoredHouse(t *testing.T, settings *channel.Settings) *house {
	return newHouse(t, func(c *Config) {
		c.Archive = NewMemoryArchive(0)
		c.Settings = func(string, string) channel.Settings { return *settings }
	}).serve(boot1)
}

// TestPersistEndsWhileTheDiskIsRead: a question that was under way is answered with what was read.
func TestPersistEndsWhileTheDiskIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := lasting
		h := newStoredHouse(t, &settings)
		seen := h.say("seen")
		for range 2 {
			time.Sleep(time.Hour)
			h.say("old")
		}
		time.Sleep(time.Hour)
		h.say("new")
		for range readersMax {
			h.readers.room <- struct{}{}
		}
		h.FromGateway(boot1, 0, h.epoch, &frame.History{App: "app", Name: "room", Req: 2, After: seen})
		synctest.Wait()
		settings.Persist = channel.Persist{}
		h.Reconfigure()
		synctest.Wait()
		for range readersMax {
			<-h.readers.room
		}
		synctest.Wait()
		if r := one[*frame.HistoryResult](h, boot1); len(r.Deliveries) != 3 {
			t.Errorf("the past is %+v, want three publishes", r)
		}
	})
}

// TestPersistEndsBeforeAPublish: one that comes together with the change of the settings does not wait for the disk, which is not sent it.
func TestPersistEndsBeforeAPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := lasting
		h := newStoredHouse(t, &settings)
		h.say("a")
		release := h.occupyWorkers(2)
		settings.Persist = channel.Persist{}
		h.Reconfigure()
		h.publish(boot1, "room", 7)
		close(release)
		synctest.Wait()
		if p := one[*frame.Published](h, boot1); p.Refusal != frame.Accepted {
			t.Errorf("%+v", p)
		}
	})
}

// TestMessageGrowsWhenPersistHasEnded: the disk has only what was appended before that.
func TestMessageGrowsWhenPersistHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := lasting
		h := newStoredHouse(t, &settings)
		first := h.say("a")
		settings.Persist = channel.Persist{}
		h.Reconfigure()
		for i := range 5 {
			time.Sleep(lasting.Retention / 3)
			if p := h.put(fmt.Sprint(i), edit(frame.MessageAppend, first, "b")); p == nil || p.Refusal != frame.Accepted {
				t.Fatalf("append %d: %+v", i, p)
			}
		}
		if m := h.look(first, frame.LookupMessage).Deliveries[0].Messages[0]; string(m.Data) != "abbbbb" {
			t.Errorf("the message is %q, want abbbbb", m.Data)
		}
	})
}

// TestMessageGrowsWhilePersistChanges: it is older than what is in memory, and may have begun before the channel was kept on disk. That does not
// have it then.
func TestMessageGrowsWhilePersistChanges(t *testing.T) {
	on, off := lasting.Persist, channel.Persist{}
	for _, phases := range [][]channel.Persist{{on, off, on}, {off, on}} {
		synctest.Test(t, func(t *testing.T) {
			settings := lasting
			settings.Persist = phases[0]
			h := newHouse(t, func(c *Config) {
				c.Archive = NewMemoryArchive(0)
				c.Settings = func(string, string) channel.Settings { return settings }
			}).serve(boot1)
			h.attach(boot1, "room", 1)
			time.Sleep(time.Second)
			first, want := h.say("a"), "a"
			for i, persist := range phases {
				settings.Persist = persist
				h.Reconfigure()
				synctest.Wait()
				for range 5 {
					want += "b"
					h.FromGateway(boot1, 0, h.epoch, &frame.Publish{App: "app", Name: "room", ID: want, Messages: []frame.Message{edit(frame.MessageAppend, first, "b")}, MsgSerial: frame.NoSerial})
					synctest.Wait()
					if got := h.grown(); got != want {
						t.Fatalf("phase %d of %v: subscribers have %q, want %q", i, phases, got, want)
					}
					time.Sleep(lasting.Retention / 3)
				}
				if got := texts(h.past(frame.History{})); got != want && phases[0] == on {
					t.Errorf("phase %d of %v: the history has %q, want %q", i, phases, got, want)
				}
			}
		})
	}
}

// TestTrimmedPastIsNotComplete: a client that comes back after longer than messages are kept is told that some may be missing.
func TestTrimmedPastIsNotComplete(t *testing.T) {
	for name, keep := range map[string]channel.Persist{"age": {Age: 72 * time.Hour}, "count": {Count: 2}, "bytes": {Bytes: 100}, "last": {Age: 1000 * time.Hour, Count: 1, Last: 1000 * time.Hour}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				settings := lasting
				settings.Persist = keep
				disk := NewMemoryArchive(0)
				h := newHouse(t, func(c *Config) {
					c.Archive = disk
					c.Settings = func(string, string) channel.Settings { return settings }
				}).serve(boot1)
				early := h.say("a")
				for _, text := range strings.Fields("b c d") {
					time.Sleep(50 * time.Hour)
					h.say(text)
				}
				if r := h.past(frame.History{After: early, Raw: true}); r.Complete {
					t.Errorf("nothing is said to be missing behind the first message: %+v", r)
				}
				late := h.say("e")
				h.say("f")
				time.Sleep(time.Hour) // the channel closes
				if r := h.past(frame.History{After: late, Raw: true}); !r.Complete || len(r.Deliveries) != 1 {
					t.Errorf("behind the last but one: %+v, want one message, and that it is all", r)
				}
				disk.disk.trimmed = map[frame.Position]channel.Stamp{} // another node trimmed it, and this one fetched what was left
				if r := h.past(frame.History{After: early, Raw: true}); r.Complete {
					t.Errorf("nothing is said to be missing where nobody knows: %+v", r)
				}
			})
		})
	}
}

// TestQuestionsForTheDiskAreBounded: past a bound they are refused, so that whoever asks without an end takes no more memory, and the next
// one is answered again when others were.
func TestQuestionsForTheDiskAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := shelf(t, NewMemoryArchive(0))
		h.say("old")
		time.Sleep(time.Hour)
		release := make(chan struct{})
		for i := range questionsMax {
			if !h.readers.answer(func(read func()) { read() }, func() { <-release }) {
				t.Fatalf("question %d was refused", i)
			}
		}
		if r := h.past(frame.History{}); r.Refusal != frame.Busy {
			t.Errorf("with %d questions waiting: %+v, want busy", questionsMax, r)
		}
		close(release)
		synctest.Wait()
		if r := h.past(frame.History{}); r.Refusal != frame.Accepted || len(r.Deliveries) != 1 {
			t.Errorf("after that: %+v", r)
		}
	})
}

// searchingArchive has to find out first which node has the messages of a channel.
type searchingArchive struct {
	*MemoryArchive
	search func(name string) <-chan struct{} // closed when it knows; nil: they are here
}

func (a searchingArchive) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	if known := a.search(c.Name); known != nil {
		select {
		case <-known:
		default:
			return &channel.UnlocatedError{Known: known}
		}
	}
	return a.MemoryArchive.Read(c, r, yield)
}

// TestMissingMessagesHoldUpNoOtherChannel: many channels whose messages no live node has leave the disk to the others.
func TestMissingMessagesHoldUpNoOtherChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never := make(chan struct{})
		h := newHouse(t, func(c *Config) {
			c.Settings = func(string, string) channel.Settings { return lasting }
			c.Archive = searchingArchive{NewMemoryArchive(0), func(name string) <-chan struct{} {
				if name == "room" {
					return nil
				}
				return never
			}}
		}).serve(boot1)
		for n := range 10 * readersMax {
			h.publish(boot1, fmt.Sprint("lost", n), uint64(n))
		}
		synctest.Wait()
		h.say("here")
	})
}

// TestQuestionWaitsUntilMessagesAreFound: a new owner soon knows which other node has older messages.
func TestQuestionWaitsUntilMessagesAreFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var known chan struct{}
		h := newHouse(t, func(c *Config) {
			c.Settings = func(string, string) channel.Settings { return lasting }
			c.Archive = searchingArchive{NewMemoryArchive(0), func(string) <-chan struct{} { return known }}
		}).serve(boot1)
		h.say("old")
		time.Sleep(time.Hour)
		ask := func(wait time.Duration) {
			known = make(chan struct{})
			h.FromGateway(boot1, 0, h.epoch, &frame.History{App: "app", Name: "room", Req: 2})
			time.Sleep(wait)
			synctest.Wait()
		}
		ask(locatedWithin - time.Millisecond)
		h.silent(boot1)
		close(known)
		synctest.Wait()
		if r := one[*frame.HistoryResult](h, boot1); texts(r) != "old" {
			t.Errorf("found within %v: %+v", locatedWithin, r)
		}
		ask(locatedWithin)
		if r := one[*frame.HistoryResult](h, boot1); r.Refusal != frame.StoreUnavailable {
			t.Errorf("not found within %v: %+v, want StoreUnavailable", locatedWithin, r)
		}
	})
}

// TestOldMessagesStayWhenACopyIsCut: the next owner may have forgotten what is older, or have come when a channel was closed already. That it
// does not know a message says only of young ones that nobody was told of them.
func TestOldMessagesStayWhenACopyIsCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryArchive(0)
		h := shelf(t, disk)
		time.Sleep(time.Hour)
		now, c := h.moment(), &replicaChannel{Replica: channel.NewReplica(&lasting), stored: true}
		var list []channel.Stored
		for _, age := range []time.Duration{100 * time.Second, time.Second} {
			at := serial.At(now.UnixMs-age.Milliseconds(), 0)
			d := &frame.Delivery{Serial: at.Format("x")}
			c.History().Add(at, now.Since-age, d)
			list = append(list, history.Encode(d))
		}
		disk.Write(positionOf("app", "room"), lasting.Persist, list, nil)
		(&replicaHistory{replica: &replica{}, host: h.Host}).truncateOnDisk("app", "room", c, channel.Stamp{})
		synctest.Wait()
		var left []channel.Stamp
		disk.Read(positionOf("app", "room"), channel.StoredRange{}, func(at channel.Stamp, _ []byte) bool { left = append(left, at); return true })
		if len(left) != 1 || left[0] != list[0].At {
			t.Errorf("%v is left, want the old one: %v", left, list[0].At)
		}
	})
}
