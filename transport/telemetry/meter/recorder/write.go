package recorder

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/transport/gateway"
	"innkeeper/transport/telemetry/meter"
)

// write commits what is due, and takes over from the last leader, until ctx ends. A batch that has begun is finished.
func (r *Recorder) write(ctx context.Context) {
	for {
		select {
		case <-r.due:
		case <-ctx.Done():
			return
		}
		if err := r.writeDue(context.WithoutCancel(ctx)); err != nil {
			r.c.Logger.Warn("the meter was not committed; retrying", "err", err)
		}
	}
}

func (r *Recorder) writeDue(ctx context.Context) error {
	term := r.c.Cluster.Term()
	r.mu.Lock()
	leading, of := r.meter, r.term
	r.mu.Unlock()
	if leading == nil || of != term {
		return r.takeOver(ctx, term)
	}
	packs, changes := r.packs(), r.c.Features.Active(protocol.UsageChanges)
	r.mu.Lock()
	leading.Pack(packs)
	if changes {
		leading.WriteChanges()
	}
	if r.c.History != nil && r.c.History.Active() {
		leading.PackAll()
	}
	batch := leading.Due(r.c.Clock.Earliest().UnixMilli(), false)
	r.mu.Unlock()
	if err := r.put(ctx, batch.Puts[:batch.Rows]); err != nil {
		return err
	}
	if err := r.put(ctx, batch.Puts[batch.Rows:]); err != nil {
		return err
	}
	for _, key := range batch.Deletes {
		if _, err := r.c.Log.Delete(ctx, meter.TableState, key); err != nil {
			return err
		}
	}
	r.announce(batch)
	r.mu.Lock()
	leading.Wrote(batch)
	r.mu.Unlock()
	if batch.Crowded {
		r.split(ctx, leading, batch.Left)
	}
	if batch.Large {
		if err := r.c.Features.Require(ctx, protocol.UsageChanges); err != nil {
			r.c.Logger.Debug("the meter still writes its whole state", "err", err)
		}
	}
	return nil
}

// packs says whether all nodes can read packs.
func (r *Recorder) packs() bool { return r.c.Features.Check(protocol.PackedUsage).Usable() }

// writers is how many rows are on their way to the log at once.
const writers = 16

// put writes rows in any order.
func (r *Recorder) put(ctx context.Context, rows []meter.Put) error {
	for some := range slices.Chunk(rows, writers) {
		errs := make([]error, len(some))
		var all sync.WaitGroup
		for i, p := range some {
			all.Go(func() {
				_, errs[i] = r.c.Log.Put(ctx, tables.Put{Table: p.Table, Key: p.Key, Value: p.Value, ExpireMs: p.ExpireMs, NoWait: true})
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
func (r *Recorder) split(ctx context.Context, leading *meter.Meter, left int) {
	err := r.c.Features.Require(ctx, protocol.PackedUsage)
	if err == nil {
		r.mu.Lock()
		done := leading.Split()
		r.mu.Unlock()
		if done {
			return
		}
		err = errors.New("a cluster can meter about 100,000 apps and accounts; move some to another cluster")
	}
	if left > 0 && time.Since(r.warned) >= warnAgain {
		r.warned = time.Now()
		r.c.Logger.Error("too many apps to meter: when the leader changes, usage can be lost or counted twice", "apps_and_accounts", left, "err", err)
	}
}

// A new leader writes this row before it reads the state: when it has been applied here, so has everything that was
// committed before. It has a table of its own, so that readers of the state do not meet it.
const tableTaken, keyTaken = "meter-taken", "by"

// takeOver continues with what the log holds.
func (r *Recorder) takeOver(ctx context.Context, term uint64) error {
	if _, err := r.c.Log.Put(ctx, tables.Put{Table: tableTaken, Key: keyTaken, Value: []byte(r.c.Cluster.Self().Boot)}); err != nil {
		return err
	}
	r.c.CatchUp() // the first sample needs the account of each app
	state, _ := archiveLog{r.c.Log}.Rows(meter.TableState)
	next, err := meter.Resume(term, state, r.c.Retention, r.c.Account)
	if err != nil {
		return err
	}
	next.Incarnations = r.Incarnations
	next.Pack(r.packs())
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.c.Cluster.IsLeader() && r.c.Cluster.Term() == term {
		r.meter, r.term, r.sinceMs = next, term, r.c.Clock.Earliest().UnixMilli()
	}
	return nil
}

// announce publishes the minutes that were committed on the apps' metachannels.
func (r *Recorder) announce(batch *meter.Batch) {
	for _, e := range batch.Minutes {
		if r.Incarnations.Current(e.Series) != e.Series {
			continue // the last minute of a deleted app
		}
		app := e.App()
		r.c.Gateway().AnnounceKept(app, gateway.MetaStatsMinute, "update", "stats-"+app+"-"+e.Unit.ID(e.StartMs), e.Flat(app))
	}
}

// AddStats implements rest.Fixtures. Whichever node is asked next has the intervals, and adds to them.
func (r *Recorder) AddStats(ctx context.Context, app string, minutes []meter.Entry) error {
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
