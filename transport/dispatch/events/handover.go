package events

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch/internal/runner"
)

const (
	// HandoverPatience is how long a planned handover should wait for slow targets.
	HandoverPatience = 5 * time.Second
	// quickResponse is how long it waits for the other targets, whose rules keep running until the slow ones have finished.
	quickResponse = 250 * time.Millisecond
	// handoverRecordTimeout bounds the recording of the requests that are still open.
	handoverRecordTimeout = 500 * time.Millisecond
	// handoverSettles is how long a leader may take to notice that its transfer has succeeded.
	handoverSettles = time.Second
	handoverPoll    = 5 * time.Millisecond
)

// HandOver prepares a planned change of the leader. It pauses the rules, waits up to patience for their open requests, and records those that
// remain, so that the next leader does not overtake them. The caller must call resume after the transfer, whether or not that has succeeded.
func (d *Dispatcher) HandOver(ctx context.Context, patience time.Duration) (resume func()) {
	d.mu.Lock()
	t := d.term
	d.mu.Unlock()
	if t == nil {
		return func() {}
	}
	t.pauseSlow.Add(1)
	t.eachSession(ctx, patience, awaitRequests)
	t.pauseAll.Add(1)
	t.eachSession(ctx, quickResponse, awaitRequests)
	version := t.recordHandover(ctx)
	return func() {
		if version > 0 {
			t.Go(func() { t.withdrawHandover(version) })
		}
		t.pauseAll.Add(-1)
		t.pauseSlow.Add(-1)
		for s := range t.sessions.Range {
			s.(*runner.Session).Wake()
		}
	}
}

// handoverKey is a row of DoubtsTable which says that the last leader has stored a doubt for each of its open requests. Its successor
// then need not doubt what it inherits. No cursor has that name, so the successor's cleanup drops the row.
const handoverKey = "handover"

// recordHandover stores the open requests of all rules, which are paused. It returns the version of the row handoverKey, or 0.
func (t *term) recordHandover(ctx context.Context) (version uint64) {
	ctx, cancel := context.WithTimeout(ctx, handoverRecordTimeout)
	defer cancel()
	var incomplete atomic.Bool
	t.eachSession(ctx, handoverRecordTimeout, func(ctx context.Context, w *runner.Worker) {
		recordOpenRequests(ctx, w)
		if !storeOpenDoubts(ctx, w) {
			incomplete.Store(true)
		}
	})
	restates := slices.ContainsFunc(t.runtime.All(), func(w *runner.Worker) bool { return w.Rule.RunsCode() })
	if incomplete.Load() || !restates || t.config.Parked == nil {
		return 0
	}
	expiry := t.config.Clock.Now().Add(doubtsLifetime).UnixMilli()
	version, _ = t.config.Parked.Put(ctx, tables.Put{Table: DoubtsTable, Key: handoverKey, Value: []byte{doubtsVersion}, ExpireMs: expiry})
	return version // without the row, the successor only restates more than it has to
}

// withdrawHandover deletes the row handoverKey if the transfer has failed, so that this node continues to deliver.
func (t *term) withdrawHandover(version uint64) {
	if !runner.Sleep(t.Ctx, handoverSettles) {
		return
	}
	t.config.retry(t.Ctx, "withdraw a handover", func(ctx context.Context) error {
		_, err := t.config.Parked.Swap(ctx, tables.Put{Table: DoubtsTable, Key: handoverKey}, version, true)
		if errors.Is(err, tables.ErrExists) { // another handover has begun
			return nil
		}
		return err
	})
}

// storeOpenDoubts doubts the open requests of a paused rule, and reports whether all its doubts were committed before ctx ended.
func storeOpenDoubts(ctx context.Context, w *runner.Worker) (stored bool) {
	for first := true; ; first = false {
		err := w.Do(ctx, func(running runner.Driver) error {
			q := running.(*driver).queue
			if first {
				for r := range q.open {
					q.doubt(time.Now(), r.events...)
				}
			}
			stored = !q.doubts.dirty && !q.committing
			return nil
		})
		if err != nil || stored || !runner.Sleep(ctx, handoverPoll) {
			return stored
		}
	}
}

// eachSession calls f concurrently for the rules that are running, and waits for the calls.
func (t *term) eachSession(ctx context.Context, limit time.Duration, f func(context.Context, *runner.Worker)) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var calls sync.WaitGroup
	for s := range t.sessions.Range {
		calls.Go(func() { f(ctx, s.(*runner.Session).Worker) })
	}
	calls.Wait()
}

// awaitRequests waits until a paused rule has received its responses and committed them. It does not wait for stuck requests.
func awaitRequests(ctx context.Context, w *runner.Worker) {
	for {
		unfinished := false
		err := w.Do(ctx, func(running runner.Driver) error {
			d := running.(*driver)
			q := d.queue
			now := time.Now()
			if !d.paused(now) {
				return nil
			}
			q.storeStuck(now)
			uncommitted := q.committing || q.delivered && q.prefix.cursor() > q.committed
			unfinished = q.scheduler.InFlight() > q.scheduler.Stuck() || uncommitted || d.RecordingSlowRequest()
			return nil
		})
		if err != nil || !unfinished || !runner.Sleep(ctx, handoverPoll) {
			return
		}
	}
}

// storeStuck stores the stuck channels that hold back the cursor. Otherwise the next leader would repeat all events that were accepted since.
func (q *queue) storeStuck(now time.Time) {
	for e := q.firstOpen(); e != nil && q.parking.durable; e = q.firstOpen() {
		if c := q.channels[q.keyOf(e)]; !c.Stuck() || !q.store(now, c) {
			return
		}
		q.delivered = true // the cursor now passes delivered events, so the handover waits for its commit
	}
}

func recordOpenRequests(ctx context.Context, w *runner.Worker) {
	var channels []string
	var wait time.Duration
	err := w.Do(ctx, func(running runner.Driver) error {
		channels, wait = running.(*driver).queue.openChannels(time.Now())
		return nil
	})
	if err == nil {
		err = w.RecordHandover(ctx, channels, wait)
	}
	if err != nil && len(channels) > 0 {
		w.Warn("cannot record open requests for the next leader, so their events may be applied out of order", "channels", len(channels), "err", err)
	}
}

// paused reports whether a handover keeps the rule from beginning requests.
func (d *driver) paused(now time.Time) bool {
	if d.term.pauseSlow.Load() == 0 {
		return false
	}
	timing := d.queue.scheduler.Timing()
	slow := timing.Latest > quickResponse || d.queue.scheduler.Stuck() == 0 && timing.Response(now) > quickResponse
	return slow || d.term.pauseAll.Load() > 0
}
