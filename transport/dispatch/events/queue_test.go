package events

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/target"
)

// model plays log and sink for a queue, one decision of rapid at a time, and checks every step.
type model struct {
	t        *rapid.T
	limits   limits
	now      time.Time
	log      []dispatch.Event // log[i].Seq == i+1
	unwanted map[uint64]bool
	queue    *queue
	flying   []*request
	commit   uint64 // in flight; 0: none
	logged   uint64 // the cursor in the log
	accepted map[uint64]bool
	perName  map[string][]uint64 // first acceptances, in order
}

func (d *model) append(t *rapid.T) {
	seq := uint64(len(d.log) + 1)
	d.log = append(d.log, dispatch.Event{Seq: seq, App: "demo", Channel: fmt.Sprint("c", rapid.IntRange(0, 6).Draw(t, "channel"))})
	if rapid.IntRange(0, 3).Draw(t, "wanted") == 0 {
		d.unwanted[seq] = true
	}
}

func (d *model) read(t *rapid.T) {
	n := min(d.queue.room(), rapid.IntRange(0, 5).Draw(t, "n"))
	for _, e := range d.log[d.queue.position():] {
		if n--; n < 0 || e.Seq > d.queue.reach() {
			break
		}
		if d.unwanted[e.Seq] {
			d.queue.drop(e.Seq)
		} else {
			d.queue.take(d.now, e)
		}
	}
}

func (d *model) start(t *rapid.T) {
	r := d.queue.next(d.now)
	if r == nil {
		return
	}
	batch := r.events
	if last := batch[len(batch)-1].Seq; last > d.logged+d.limits.reach {
		t.Fatalf("seq %d is sent while the cursor is %d", last, d.logged)
	}
	if len(batch) == 0 || len(batch) > d.limits.batch {
		t.Fatalf("batch of %d events", len(batch))
	}
	if len(d.flying) >= d.limits.lanes {
		t.Fatalf("more than %d requests are in flight", d.limits.lanes)
	}
	for _, other := range d.flying {
		for _, e := range batch {
			if slices.ContainsFunc(other.events, func(o dispatch.Event) bool { return o.Channel == e.Channel }) {
				t.Fatalf("channel %s is in two requests", e.Channel)
			}
		}
	}
	d.flying = append(d.flying, r)
}

// respond ends one of the requests in flight, if there is any. With received, the target has processed it, whatever the error says.
func (d *model) respond(t *rapid.T, received bool, err error) {
	if len(d.flying) == 0 {
		return
	}
	i := rapid.IntRange(0, len(d.flying)-1).Draw(t, "request")
	r := d.flying[i]
	d.flying = slices.Delete(d.flying, i, i+1)
	for _, e := range r.events {
		if received && !d.accepted[e.Seq] {
			d.accepted[e.Seq] = true
			key := d.queue.keyOf(&e)
			d.perName[key] = append(d.perName[key], e.Seq)
		}
	}
	d.queue.done(d.now, r, err, 0.5)
}

func (d *model) startCommit(t *rapid.T) {
	seq, ok := d.queue.commit(d.now)
	if !ok {
		return
	}
	if d.commit != 0 || seq <= d.logged {
		t.Fatalf("commit of %d with %d in flight and %d logged", seq, d.commit, d.logged)
	}
	d.commit = seq
}

func (d *model) endCommit(err error) {
	if d.commit == 0 {
		return
	}
	if err == nil {
		d.logged = d.commit
	}
	d.queue.commitDone(d.now, d.commit, err, 0.5)
	d.commit = 0
}

func (d *model) restart() {
	d.queue = newQueue(d.limits, d.logged, func(seqs []uint64) (events []dispatch.Event, ok bool) {
		for _, seq := range seqs {
			events = append(events, d.log[seq-1])
		}
		return events, true
	})
	d.flying, d.commit = nil, 0
}

func (d *model) check(t *rapid.T) {
	for _, cursor := range []uint64{d.queue.prefix.cursor(), d.logged, d.commit} {
		for _, e := range d.log[:cursor] {
			if !d.accepted[e.Seq] && !d.unwanted[e.Seq] {
				t.Fatalf("cursor %d passed seq %d, which nobody accepted", cursor, e.Seq)
			}
		}
	}
	if d.queue.prefix.held() > d.limits.window {
		t.Fatalf("%d events held, window is %d", d.queue.prefix.held(), d.limits.window)
	}
	queued := 0
	for _, c := range d.queue.channels {
		queued += len(c.seqs)
	}
	if queued > d.queue.prefix.held() || queued != d.queue.waiting {
		t.Fatalf("%d events queued, %d tracked", queued, d.queue.prefix.held())
	}
	for name, seqs := range d.perName {
		if !slices.IsSorted(seqs) {
			t.Fatalf("channel %s first accepted in order %v", name, seqs)
		}
	}
}

// finish lets everything succeed and expects that all of it arrives.
func (d *model) finish(t *rapid.T) {
	for range 10 * (len(d.log) + 10) {
		d.now = d.now.Add(health.RetryMax)
		d.read(t)
		d.start(t)
		for len(d.flying) > 0 {
			d.respond(t, true, nil)
		}
		d.startCommit(t)
		d.endCommit(nil)
		d.check(t)
	}
	if d.logged != uint64(len(d.log)) {
		t.Fatalf("cursor ends at %d of %d", d.logged, len(d.log))
	}
	if at := d.queue.deadline(d.now); !at.IsZero() {
		t.Fatalf("queue with nothing to do wants to wake at %v", at)
	}
	if d.queue.progress().InBackoff || d.queue.scheduler.InFlight() != 0 {
		t.Fatalf("queue with nothing to do is waiting or in flight")
	}
}

func TestQueueNeverLosesNorReorders(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := &model{
			t: t, now: time.Unix(1e9, 0),
			limits: limits{
				lanes:   rapid.IntRange(1, 4).Draw(t, "lanes"),
				batch:   rapid.IntRange(1, 3).Draw(t, "batch"),
				window:  rapid.IntRange(1, 12).Draw(t, "window"),
				timeout: time.Hour, linger: 5 * time.Millisecond, commitEvery: 100 * time.Millisecond, commitAfter: 5,
				reach: uint64(rapid.IntRange(1, 40).Draw(t, "reach")),
			},
			unwanted: make(map[uint64]bool), accepted: make(map[uint64]bool), perName: make(map[string][]uint64),
		}
		d.restart()
		t.Repeat(map[string]func(*rapid.T){
			"":       d.check,
			"append": d.append,
			"read":   d.read,
			"start":  d.start,
			"accept": func(t *rapid.T) { d.respond(t, true, nil) },
			"fail":   func(t *rapid.T) { d.respond(t, false, errors.New("no response")) },
			"reject": func(t *rapid.T) {
				d.respond(t, false, target.Rejection(target.Refused, "", nil, errors.New("rejected")))
			},
			"accept, answer lost": func(t *rapid.T) { d.respond(t, true, errors.New("no response")) },
			"commit":              d.startCommit,
			"committed":           func(*rapid.T) { d.endCommit(nil) },
			"not commited":        func(*rapid.T) { d.endCommit(errors.New("no leader")) },
			"wait": func(t *rapid.T) {
				d.now = d.now.Add(time.Duration(rapid.Int64Range(1, int64(time.Second)).Draw(t, "ns")))
			},
			"crash": func(t *rapid.T) {
				if rapid.IntRange(0, 9).Draw(t, "crash") == 0 {
					d.restart()
				}
			},
		})
		d.finish(t)
	})
}

// one returns a queue with small batches, and its clock.
func one() (*queue, time.Time) {
	return newQueue(limits{
		lanes: 8, batch: 2, window: 100, timeout: dispatch.DefaultTimeout, linger: 5 * time.Millisecond,
		commitEvery: 100 * time.Millisecond, commitAfter: 10, reach: 1000,
	}, 0, func(seqs []uint64) (events []dispatch.Event, ok bool) {
		for _, seq := range seqs {
			events = append(events, dispatch.Event{Seq: seq})
		}
		return events, true
	}), time.Unix(1e9, 0)
}

func TestQueueLingersForABatch(t *testing.T) {
	p, now := one()
	p.take(now, dispatch.Event{Seq: 1, App: "demo", Channel: "a"})
	if p.next(now) != nil {
		t.Fatal("sent at once a batch that is not full")
	}
	if got, want := p.deadline(now), now.Add(5*time.Millisecond); !got.Equal(want) {
		t.Fatalf("wake at %v, want %v", got, want)
	}
	p.take(now, dispatch.Event{Seq: 2, App: "demo", Channel: "a"})
	if r := p.next(now); r == nil || len(r.events) != 2 {
		t.Fatalf("next = %v; want the full batch", r)
	}
}

func TestQueueCommitsLazily(t *testing.T) {
	p, now := one()
	p.drop(5)
	seq, ok := p.commit(now)
	if !ok && !p.commitBackoff.Until.IsZero() || ok && seq != 5 {
		t.Fatalf("first commit = %d, %v", seq, ok)
	}
	p.commitDone(now, seq, nil, 0)
	p.drop(6) // nobody wants it: no hurry
	if _, ok := p.commit(now.Add(150 * time.Millisecond)); ok {
		t.Fatal("hurried to commit what nobody wants")
	}
	if seq, ok := p.commit(p.deadline(now)); !ok || seq != 6 {
		t.Fatalf("commit = %d, %v at the time that wake gave", seq, ok)
	}
	now = now.Add(2 * time.Second)
	p.commitDone(now, 6, nil, 0)
	p.take(now, dispatch.Event{Seq: 7, App: "demo", Channel: "a"})
	p.done(now.Add(50*time.Millisecond), p.next(now.Add(time.Second)), nil, 0.5)
	if _, ok := p.commit(now.Add(50 * time.Millisecond)); ok {
		t.Fatal("commits more often than it may")
	}
	if seq, ok := p.commit(now.Add(100 * time.Millisecond)); !ok || seq != 7 {
		t.Fatalf("commit = %d, %v after the interval; want 7", seq, ok)
	}
	p.commitDone(now, 7, nil, 0)
	for seq := range uint64(10) {
		p.drop(8 + seq)
	}
	if seq, ok := p.commit(now); !ok || seq != 17 {
		t.Fatalf("commit = %d, %v after many events; want 17", seq, ok)
	}
}
