package gateway

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
)

// bottleneck is a link of 5 MB/s with a round-trip time, in front of an owner that answers at once.
type bottleneck struct {
	flowControl
	rtt time.Duration

	lock      sync.Mutex
	busyUntil time.Time
}

const bottleneckRate = 5_000_000

func (b *bottleneck) delay(context.Context, string) time.Duration {
	b.lock.Lock()
	defer b.lock.Unlock()
	return max(0, time.Until(b.busyUntil))
}

func (b *bottleneck) publish(app string, bytes int) bool {
	held, err := b.acquire(0, app, bytes, time.Minute, func() <-chan struct{} { return nil })
	if err != nil {
		return false
	}
	defer held.release()
	b.lock.Lock()
	wait := max(0, time.Until(b.busyUntil)) + time.Duration(bytes)*time.Second/bottleneckRate
	b.busyUntil = time.Now().Add(wait)
	b.lock.Unlock()
	time.Sleep(wait + b.rtt)
	return true
}

func TestAppsShareAWindowFairly(t *testing.T) {
	for _, rtt := range []time.Duration{time.Millisecond, 150 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			b := &bottleneck{rtt: rtt}
			b.init(1, b.delay)
			defer b.close()
			b.route(0, "owner")
			const seconds = 10
			end := time.Now().Add(seconds * time.Second)
			var publishers sync.WaitGroup
			var many, few atomic.Int64
			flood := func(app string, connections, size int, sent *atomic.Int64) {
				for range connections {
					publishers.Go(func() {
						for b.publish(app, size) && time.Now().Before(end) {
							sent.Add(int64(size))
						}
					})
				}
			}
			flood("many", 400, 30_000, &many)
			flood("few", 100, 10_000, &few)
			var slowest time.Duration
			for time.Now().Before(end) {
				began := time.Now()
				b.publish("quiet", 100)
				slowest = max(slowest, time.Since(began)-rtt)
			}
			publishers.Wait()
			if least := int64(0.4 * seconds * bottleneckRate); many.Load() < least || few.Load() < least || slowest > 150*time.Millisecond {
				t.Errorf("RTT %v: the apps sent %d and %d bytes, and the quiet one waited up to %v", rtt, many.Load(), few.Load(), slowest)
			}
		})
	}
}

func TestWindowShrinksFurtherOnlyWhileLinksAreFarBehind(t *testing.T) {
	w := newOwnerWindow("owner")
	for _, c := range []struct {
		delay time.Duration
		limit int
	}{{2 * targetDelay, windowMin}, {5 * targetDelay, windowLate}, {2 * targetDelay, windowLate}, {0, windowInitial}} {
		for range 20 {
			w.adjust(c.delay)
		}
		if w.limit != c.limit {
			t.Errorf("with a delay of %v, the window has %d bytes, want %d", c.delay, w.limit, c.limit)
		}
	}
}

func TestFullWindowRejectsOnlyTheAppThatFillsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f flowControl
		f.init(1, nil)
		defer f.close()
		never := func() <-chan struct{} { return nil }
		huge, err := f.acquire(0, "loud", 2*windowMax, time.Second, never)
		if err != nil {
			t.Fatalf("a publish that is larger than the window: %v", err)
		}
		if _, err := f.acquire(0, "loud", 1, time.Second, never); err != errOverloaded {
			t.Errorf("the next one: %v", err)
		}
		if _, err := f.acquire(0, "quiet", 1, 0, never); err != nil {
			t.Errorf("another app: %v", err)
		}
		var window lazyWindow
		time.AfterFunc(time.Second, window.close)
		began := time.Now()
		if _, err := f.acquire(0, "loud", 1, time.Hour, window.beginWait); err == nil || time.Since(began) != time.Second {
			t.Errorf("a closed connection waited %v: %v", time.Since(began), err)
		}
		time.AfterFunc(time.Second, huge.release)
		if _, err := f.acquire(0, "loud", 1, time.Hour, never); err != nil || f.waiting.Load() != 0 {
			t.Errorf("after the answer: %v, with %d waiting", err, f.waiting.Load())
		}
	})
}

func TestLongBatchCountsAsQueueDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(&Config{Shards: 1, Partitions: 1}, nil, nil)
		s, stop := h.shards[0], make(chan struct{})
		defer close(stop)
		for range longBatch {
			s.queue.post(func(*shard) { time.Sleep(10 * time.Millisecond) })
		}
		go s.run(stop)
		time.Sleep(500 * time.Millisecond)
		during := h.queueDelay(t.Context(), "owner")
		time.Sleep(time.Second)
		if after := h.queueDelay(t.Context(), "owner"); during <= targetDelay || after != 0 {
			t.Errorf("the delay is %v during the batch and %v after it", during, after)
		}
	})
}

func TestReadsBackOffAndAllFinish(t *testing.T) {
	l, part := readLimiter{queues: map[readKey]*readQueue{}}, &partition{}
	var active []*request
	for range 100 {
		if r := (&request{part: part, message: &frame.History{App: "loud"}}); l.admit(r) {
			active = append(active, r)
		}
	}
	other := &request{part: part, message: &frame.History{App: "quiet"}}
	if len(active) != readsMax || !l.admit(other) {
		t.Fatalf("%d reads are active, or another app has to wait", len(active))
	}
	l.finish(other, nil)
	var repeated []*request
	for _, r := range active {
		if !l.refused(r) {
			repeated = append(repeated, r)
		}
	}
	if len(repeated) != 1 {
		t.Fatalf("%d refused reads are repeated at once", len(repeated))
	}
	for i := 0; i < len(repeated); i++ {
		l.finish(repeated[i], func(next *request) { repeated = append(repeated, next) })
	}
	if len(repeated) != 100 || len(l.queues) != 0 {
		t.Errorf("%d reads finished, and %d queues are left", len(repeated), len(l.queues))
	}
}

func TestLongQueueShedsInsteadOfRefusing(t *testing.T) {
	q := newCommandQueue(nil)
	d := &frame.Delivery{App: "app", Name: "heavy", Serial: "last", Messages: []frame.Message{{Data: make([]byte, 1<<20)}}}
	for range 100 {
		if !q.offer(command{payload: d}) {
			t.Fatal("a delivery was refused")
		}
	}
	q.offer(command{payload: &frame.HistoryResult{Req: 7, Deliveries: []*frame.Delivery{d}}})
	items := q.take(nil)
	read, _ := items[len(items)-2].payload.(*frame.HistoryResult)
	notice, _ := items[len(items)-1].payload.(*frame.Skipped)
	if len(items) > 50 || read == nil || read.Req != 7 || read.Refusal != frame.Congested || notice == nil || notice.Serial != "last" {
		t.Errorf("%d commands, ending with %+v and %+v", len(items), read, notice)
	}
}

// A publisher's pongs wait behind its publishes, and the read loop is briefly idle between any two of those.
func TestDelayedPublisherIsNotClosedAsSilent(t *testing.T) {
	for _, policy := range []PingPolicy{{}, {Interval: 5 * time.Second, Timeout: time.Second}} {
		runGateway(t, func(f *fixture) {
			p := f.open(Handshake{Login: loginAs("1", ""), Ping: policy})
			synctest.Wait()
			full, _ := f.hub.flow.acquire(0, "demo", 2*windowMax, 0, nil)
			defer full.release()
			for i := range int64(5) {
				p.conn.Do(func() {
					p.conn.Publish(Request{Ref: i}, Draft{Publish: &frame.Publish{Name: "room", Messages: []frame.Message{{}}}})
				})
				if policy.Timeout > 0 {
					time.Sleep(2 * time.Second)
				}
			}
			synctest.Wait()
			if s := f.Stats(); !p.conn.isOpen() || s.PublishesRejected != 5 || s.Nacks != 5 {
				f.t.Errorf("%+v: open: %v, %+v", policy, p.conn.isOpen(), s)
			}
		})
	}
}
