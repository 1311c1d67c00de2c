package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// talker is a client that publishes to channels and subscribes to them, and notes what it said and heard.
type talker struct {
	*client.Client
	client.Ignore
	duty
	id    int
	names []string // of all channels

	// Guarded by the client's lock.
	at      *proc // where it is, or tries to be
	said    map[int]*sayings
	known   map[string]bool // channels that were attached once
	nacks   map[int]int     // by code
	waits   []time.Duration // from said to acknowledged
	answers []answered      // the same, with channel and time
	trouble []string        // what an SDK would report as a loss
	ear     *ear
	index   map[string]int // of a channel by name
	lastAt  map[int]time.Time
	pauses  []lull
	came    bool // it was connected
	moves   int
	gone    time.Time // since when it is away; zero: it is not
	away    []time.Duration
}

// duty says what a talker does.
type duty struct {
	format      wire.Format
	hears, says []int // channels
	interval    time.Duration
	strict      bool // nothing may be refused, nor taken from it
}

// answered is a publish that was acknowledged.
type answered struct {
	channel int
	at      time.Time // said
	took    time.Duration
}

// lull is a time without a delivery on a channel that is published to all the time.
type lull struct {
	until time.Time
	long  time.Duration
}

const pauseLeast = 300 * time.Millisecond // shorter ones are not noted

func newTalker(id int, procs []*proc, names []string, d duty) *talker {
	t := &talker{
		id: id, names: names, duty: d,
		said: map[int]*sayings{}, known: map[string]bool{}, nacks: map[int]int{},
		ear: newEar(fmt.Sprintf("client %d", id)), index: map[string]int{}, lastAt: map[int]time.Time{},
	}
	t.Client = client.New(client.Options{Endpoint: client.Endpoint{Key: demoKey, Format: d.format}, On: t, Next: elsewhere(procs, id, &t.at), Retry: retry})
	for _, c := range d.says {
		t.said[c] = &sayings{}
		t.index[names[c]] = c
	}
	for _, c := range d.hears {
		t.index[names[c]] = c
		t.Attach(names[c], 0)
	}
	t.Connect()
	return t
}

// Failed implements client.Events.
func (t *talker) Failed(format string, args ...any) {
	if len(t.trouble) < faultsMax {
		t.trouble = append(t.trouble, fmt.Sprintf("client %d: ", t.id)+fmt.Sprintf(format, args...))
	}
}

// Connected implements client.Events.
func (t *talker) Connected(pm *wire.ProtocolMessage, resumed bool) {
	if t.came {
		t.moves++
		if !resumed {
			t.Failed("the connection was not resumed: %v", pm.Error)
		}
	}
	t.came = true
	if len(t.hears) == 0 {
		t.back()
	}
}

// Disconnected implements client.Events.
func (t *talker) Disconnected(client.Cause, string) { t.gone = time.Now() }

// back notes that all is as it should be.
func (t *talker) back() {
	if !t.gone.IsZero() {
		t.away = append(t.away, time.Since(t.gone))
		t.gone = time.Time{}
	}
}

// Released implements client.Events.
func (t *talker) Released(ch *client.Channel, cause client.Cause, reason string) {
	if cause == client.ByRefusal || cause == client.ByServer && t.strict {
		t.Failed("detached from channel %q: %s", ch.Name, reason)
	}
}

// Attached implements client.Events.
func (t *talker) Attached(ch *client.Channel, pm *wire.ProtocolMessage, _ bool) {
	if t.known[ch.Name] && !pm.Flags.Has(wire.FlagResumed) || pm.Error != nil {
		t.Failed("channel %s goes on without continuity: %v", ch.Name, pm.Error)
	}
	if t.known[ch.Name] = true; !slices.ContainsFunc(t.Channels(), func(ch *client.Channel) bool { return !ch.IsAttached() }) {
		t.back()
	}
}

// Received implements client.Events.
func (t *talker) Received(ch *client.Channel, pm *wire.ProtocolMessage) {
	now, c := time.Now(), t.index[ch.Name]
	if last, ok := t.lastAt[c]; ok && now.Sub(last) > pauseLeast {
		t.pauses = append(t.pauses, lull{now, now.Sub(last)})
	}
	t.lastAt[c] = now
	for i := range pm.Messages {
		if publisher, number, ok := readSaying(string(pm.Messages[i].Data)); ok {
			t.ear.hear(voice{publisher, c}, number)
		}
	}
}

// Answered implements client.Events.
func (t *talker) Answered(p *client.Publish, _ []string, err *errcode.Error) {
	if err != nil {
		if t.nacks[err.Code]++; t.strict {
			t.Failed("a publish was refused: %v", err)
		}
		return
	}
	c, took := t.index[p.Channel], time.Since(p.At)
	t.said[c].ack(p.Tag)
	t.waits = append(t.waits, took)
	t.answers = append(t.answers, answered{c, p.At, took})
}

// talk publishes to one channel after the other at its pace until ctx ends.
func (t *talker) talk(ctx context.Context) {
	tick := time.NewTicker(max(t.interval, 5*time.Millisecond))
	defer tick.Stop()
	begun, n := time.Now(), 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for ; time.Duration(n)*t.interval < time.Since(begun); n++ {
			t.say(t.says[n%len(t.says)])
		}
	}
}

func (t *talker) say(c int) {
	t.Lock()
	defer t.Unlock()
	s := t.said[c]
	m := frame.Message{Name: "m", Kind: frame.StringData, Data: []byte(saying(t.id, s.said))}
	t.Publish(t.names[c], m).Tag = s.said
	s.said++
}

// waiting is how many publishes have no answer.
func (t *talker) waiting() int {
	t.Lock()
	defer t.Unlock()
	return t.Pending()
}

// isAttached says whether it was connected and all channels were attached once.
func (t *talker) isAttached() bool {
	t.Lock()
	defer t.Unlock()
	return t.came && len(t.known) == len(t.hears)
}

// missed is what it should have heard and did not, as of now.
func (t *talker) missed(all map[voice]*sayings) []string {
	t.Lock()
	defer t.Unlock()
	return t.ear.missed(t.hears, all)
}

// faults are what was wrong up to now, but for what is missing.
func (t *talker) faults() []string {
	t.Lock()
	defer t.Unlock()
	return slices.Concat(t.ear.faults, t.trouble)
}

// isAt tells whether it is connected to a node.
func (t *talker) isAt(p *proc) bool {
	t.Lock()
	defer t.Unlock()
	return t.IsConnected() && t.at == p
}

// silences are the pauses it noted.
func (t *talker) silences() []lull {
	t.Lock()
	defer t.Unlock()
	return slices.Clone(t.pauses)
}
