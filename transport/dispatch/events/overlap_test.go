package events

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

// diligent is a slow target that works on what it has read even when the request is given up, and accepts at once what it knows.
type diligent struct {
	takes time.Duration

	mu      sync.Mutex
	seen    map[string]bool   // by id of the event
	working map[string]uint64 // by channel: the event that it works on
	wrong   int               // events that overtook one of their channel
	done    int
}

func (d *diligent) answer(_ *http.Request, events []received) (*http.Response, error) {
	d.mu.Lock()
	var fresh []received
	for _, e := range events {
		if !d.seen[e.ID] {
			d.seen[e.ID] = true
			fresh = append(fresh, e)
			if d.working[e.Channel] != 0 {
				d.wrong++
			}
		}
	}
	for _, e := range fresh {
		d.working[e.Channel] = e.Seq
	}
	d.mu.Unlock()
	if fresh != nil {
		time.Sleep(d.takes)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range fresh {
		d.working[e.Channel] = 0
		d.done++
	}
	return reply(200, ""), nil
}

// A target that needs 25 s for a request gets them, and the order per channel survives every change of leadership in between.
func TestSlowTargetKeepsItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		target := &diligent{takes: 25 * time.Second, seen: map[string]bool{}, working: map[string]uint64{}}
		sink.set(target.answer)
		r := rule()
		r.Timeout = dispatch.MaxTimeout
		nodes := []*Dispatcher{
			build(t, Config{Log: log, Client: clientOf(deaf{sink}), Rules: []dispatch.Rule{r}}),
			build(t, Config{Log: log, Client: clientOf(deaf{sink}), Rules: []dispatch.Rule{r}}),
		}
		var last uint64
		for i := range 6 {
			nodes[i%2].Lead(true)
			log.occupy("chat:1", "chat:2", "chat:3")
			time.Sleep(time.Duration(3+10*i) * time.Second)
			last = log.occupy("chat:1", "chat:2", "chat:3")
			time.Sleep(2 * time.Second)
			nodes[i%2].Lead(false)
			time.Sleep(500 * time.Millisecond)
		}
		nodes[0].Lead(true)
		time.Sleep(5 * time.Minute)
		target.mu.Lock()
		defer target.mu.Unlock()
		if target.wrong > 0 || target.done != int(last) {
			t.Errorf("%d of %d events were done, %d overtook another of their channel", target.done, last, target.wrong)
		}
		if s := nodes[0].Status().Rules[0]; s.Cursor != last || s.Failures > 0 {
			t.Errorf("status = %+v", s)
		}
	})
}

// deaf does not hear that a request was given up, and lets the client know all the same.
type deaf struct{ sink http.RoundTripper }

func (d deaf) RoundTrip(r *http.Request) (*http.Response, error) {
	type result struct {
		resp *http.Response
		err  error
	}
	done := make(chan result, 1)
	go func() {
		resp, err := d.sink.RoundTrip(r)
		done <- result{resp, err}
	}()
	select {
	case got := <-done:
		return got.resp, got.err
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// What nobody can have sent before is sent at once, also by a new leader.
func TestSlowTargetWaitsOnlyForWhatWasInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		r := rule()
		r.Timeout = dispatch.MaxTimeout
		node := func() *Dispatcher {
			return build(t, Config{Log: log, Client: clientOf(sink), Rules: []dispatch.Rule{r}})
		}
		old, next := node(), node()
		log.occupy("chat:1")
		old.Lead(true) // nobody before
		eventually(t, "committed", func() bool { return log.cursor("demo/state") == 1 })
		old.Lead(false)
		began := time.Now()
		next.Lead(true)
		time.Sleep(time.Millisecond)
		last := log.occupy("chat:1")
		eventually(t, "accepted", func() bool { return next.Status().Rules[0].Cursor == last })
		if took := time.Since(began); took > time.Second {
			t.Errorf("accepted after %v", took)
		}
	})
}

// A node that was suspended begins no request when its lease ran out meanwhile, even before it knows who leads.
func TestNoRequestWithoutALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		var holds atomic.Bool
		d := build(t, Config{Log: log, Client: clientOf(sink), Rules: []dispatch.Rule{rule()}, Holds: holds.Load})
		d.Lead(true)
		last := log.occupy("chat:1")
		time.Sleep(time.Minute)
		if s := d.Status().Rules[0]; sink.count() != 0 || s.Failures != 0 {
			t.Errorf("%d requests, status %+v", sink.count(), s)
		}
		holds.Store(true)
		eventually(t, "accepted", func() bool { return log.cursor("demo/state") == last })
	})
}
