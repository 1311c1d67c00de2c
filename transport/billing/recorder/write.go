package recorder

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/errcode"
)

// write commits what is due, and takes over from the last leader, until ctx ends. A batch that has begun is finished.
func (r *Recorder) write(ctx context.Context) {
	lasting := context.WithoutCancel(ctx)
	for {
		var err error
		select {
		case <-r.due:
			err = r.writeDue(lasting, false)
		case work := <-r.Flusher.writing:
			work(lasting)
		case <-r.attributionsDue:
			if t := r.currentTerm(); t != nil {
				_, err = r.attribute(t)
			}
		case <-ctx.Done():
			return
		}
		if err != nil && !errors.Is(err, errDeposed) && !errors.Is(err, context.Canceled) {
			r.c.Logger.Warn("the meter was not committed; retrying", "err", err)
		}
	}
}

// currentTerm returns nil unless this node has taken over in the current term.
func (r *Recorder) currentTerm() *term {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.term == nil || !r.term.leads() {
		return nil
	}
	return r.term
}

// writeDue commits what is due, or with all, everything that has changed.
func (r *Recorder) writeDue(ctx context.Context, all bool) error {
	t := r.currentTerm()
	if t == nil {
		// A node gets its lease only after the feature level that these records need is committed.
		if number := r.c.Cluster.Term(); r.c.Cluster.Leads() {
			return r.takeOver(ctx, number)
		}
		return nil
	}
	r.passWatermark(t)
	r.mu.Lock()
	clock := t.clock
	batch := t.meter.Due(r.c.Clock.Earliest().UnixMilli(), all || clock.undecided)
	r.mu.Unlock()
	if err := t.coverage.Record(t.ctx); err != nil {
		return err
	}
	if err := t.commit(batch); err != nil {
		return err
	}
	r.announcer.add(batch.Minutes)
	r.mu.Lock()
	t.meter.Wrote(batch)
	r.mu.Unlock()
	if batch.Crowded {
		r.split(t.meter, batch.Left)
	}
	if handled, err := r.correctClock(t, clock); handled {
		return err
	}
	return r.advanceWatermark(t)
}

// commit writes a batch in its order.
func (t *term) commit(batch *meter.Batch) error {
	if err := t.put(batch.Puts[:batch.Rows]); err != nil {
		return err
	}
	if err := t.put(batch.Puts[batch.Rows:]); err != nil {
		return err
	}
	for _, key := range batch.Deletes {
		if _, err := t.c.Log.Delete(t.ctx, meter.TableState, key); err != nil {
			return err
		}
	}
	return nil
}

// writers is how many rows are on their way to the log at once.
const writers = 16

// put writes rows in any order.
func (t *term) put(rows []meter.Put) error {
	for some := range slices.Chunk(rows, writers) {
		if !t.leads() {
			return errDeposed
		}
		errs := make([]error, len(some))
		var all sync.WaitGroup
		for i, p := range some {
			all.Go(func() {
				_, errs[i] = t.c.Log.Put(t.ctx, tables.Put{Table: p.Table, Key: p.Key, Value: p.Value, ExpireMs: p.ExpireMs, NoWait: true})
			})
		}
		all.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// warnAgain is how often the log says that the state does not fit.
const warnAgain = time.Minute

// split makes room for the state of more apps. left is how many series have none already.
func (r *Recorder) split(leading *meter.Meter, left int) {
	r.mu.Lock()
	done := leading.Split()
	r.mu.Unlock()
	if !done && left > 0 && time.Since(r.warned) >= warnAgain {
		r.warned = time.Now()
		r.c.Logger.Error("too many apps to meter: when the leader changes, usage can be lost or counted twice", "apps_and_accounts", left,
			"err", "a cluster can meter about 100,000 apps and accounts; move some to another cluster")
	}
}

// AddStats implements rest.Config.Fixtures. Whichever node is asked next has the intervals, and adds to them.
func (r *Recorder) AddStats(ctx context.Context, app string, body []byte) error {
	minutes, err := meter.ParseFixtures(body)
	if err != nil {
		return errcode.Errorf(errcode.BadBody, "%v", err)
	}
	puts, err := r.Fixtures(meter.AppSeries(app), minutes, r.c.Clock.Earliest().UnixMilli())
	if err != nil {
		return err
	}
	if len(puts) == 0 {
		return nil
	}
	var last uint64
	for i, p := range puts {
		// The log keeps the order, so that waiting for the last waits for all.
		put := tables.Put{Table: p.Table, Key: p.Key, Value: p.Value, ExpireMs: p.ExpireMs, NoWait: i < len(puts)-1}
		if last, err = r.c.Log.Put(ctx, put); err != nil {
			return err
		}
	}
	return r.c.Spread(ctx, meter.TableRows, last)
}
