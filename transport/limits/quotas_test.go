package limits

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A limit is set on all nodes at once, nearly: what a leader that has not heard of it gives is not taken, and what it says
// of a higher one refuses nobody.
func TestGrantUnderAnotherLimit(t *testing.T) {
	g := limited(map[Scope]Set{channelsOfA.Scope: {Channels: {Hard: 2}}})
	open := int64(0)
	p := NewQuotas(g, func(Name, string) int64 { return open }, func() {})
	known, l := int64(0), NewLeader()
	c := Cluster{Live: []string{"x"}, Hard: func(Key) int64 { return known }, Open: func(Key) int64 { return 0 }}
	var verdicts []Decision
	sync := func() {
		r, _ := p.Begin(ReportOptions{})
		p.End(time.Time{}, l.Handle(time.Time{}, "x", r, c))
	}
	for range 4 {
		p.Acquire(time.Now(), Channels, "a", func(v Decision, _ Scope) { verdicts = append(verdicts, v) })
	}
	for _, known = range []int64{0, 1, 100} {
		if sync(); len(verdicts) > 0 {
			t.Fatalf("a leader that knows of a limit of %d says %v to a node whose limit is 2", known, verdicts)
		}
	}
	known = 2
	if sync(); len(verdicts) != 4 || verdicts[0] != Granted || verdicts[1] != Granted || verdicts[2] != Exhausted || verdicts[3] != Exhausted {
		t.Fatalf("4 want to open, 2 may, and they hear %v", verdicts)
	}
}

// Whoever looks while channels open sees each of them once: as leave, or as open.
func TestWhatOpensCountsOnce(t *testing.T) {
	const hard = 200
	g := limited(map[Scope]Set{channelsOfA.Scope: {Channels: {Hard: hard}}})
	var open atomic.Int64
	p := NewQuotas(g, func(Name, string) int64 { return open.Load() }, func() {})
	l := NewLeader()
	c := Cluster{Live: []string{"x"}, Hard: func(Key) int64 { return hard }, Open: func(Key) int64 { return 0 }}
	var asking sync.WaitGroup
	for range 4 {
		asking.Go(func() {
			for range hard {
				answer := make(chan Decision, 1)
				p.Acquire(time.Now(), Channels, "a", func(v Decision, _ Scope) { answer <- v })
				if <-answer == Granted {
					p.Commit(Channels, "a", func() { open.Add(1) })
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { defer close(done); asking.Wait() }()
	for {
		r, _ := p.Begin(ReportOptions{})
		if len(r.Usage) > 1 || len(r.Usage) == 1 && r.Usage[0].Used > hard { // an unchanged usage is omitted
			t.Fatalf("with a limit of %d the node holds %+v", hard, r.Usage)
		}
		p.End(time.Now(), l.Handle(time.Now(), "x", r, c))
		select {
		case <-done:
			if open.Load() != hard {
				t.Fatalf("%d are open, want %d", open.Load(), hard)
			}
			return
		default:
		}
	}
}

// While the limit was higher, other nodes may have opened what it allows now.
func TestQuotaEndsWhenARaisedLimitIsLoweredAgain(t *testing.T) {
	set := func(hard int64) map[Scope]Set { return map[Scope]Set{channelsOfA.Scope: {Channels: {Hard: hard}}} }
	g := limited(set(100))
	q := NewQuotas(g, func(Name, string) int64 { return 0 }, func() {})
	r, _ := q.Begin(ReportOptions{})
	q.End(time.Time{}, NewLeader().Handle(time.Time{}, "x", r, Cluster{Live: []string{"x"}, Hard: func(Key) int64 { return 100 }, Open: func(Key) int64 { return 0 }}))
	granted := 0
	for _, change := range []func(){func() {}, func() { g.Update(1, set(200)); g.Update(2, set(100)) }} {
		change()
		q.Acquire(time.Time{}, Channels, "a", func(Decision, Scope) { granted++ })
	}
	if granted != 1 {
		t.Errorf("%d requests have used the spare quota, want only the first", granted)
	}
}
