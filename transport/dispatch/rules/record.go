package rules

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"innkeeper/actor/std/parallel"
	"innkeeper/actor/std/tick"
	"innkeeper/cluster/tables"
)

const (
	// logTimeout bounds one operation on the partition log.
	logTimeout = 10 * time.Second
	// retryPause is short, because the messages of a new rule wait for its start.
	retryPause = 250 * time.Millisecond
	// concurrentWrites is how many writes are in flight, so that they share commits.
	concurrentWrites = 256
)

// rowVersions has the versions of an app's two rows.
type rowVersions struct{ starts, identities uint64 }

type appWrite struct {
	app string
	Write
}

// Run performs the writes and the decisions that are due, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	defer k.storeFiles()
	ticker := tick.Every(clockCheckPeriod)
	check := ticker.Next()
	for {
		k.redecide(&batch{}, k.dueApps)
		k.storeFiles()
		wake, setBack, next := k.wake, k.cfg.SetBack.wake, time.Time{}
		err := k.settleSetBack(ctx)
		if err == nil {
			err = k.settle(ctx)
		}
		if err != nil {
			k.cfg.Logger.Debug("cannot record the starts of rules in the partition log; retrying", "err", err)
			wake, setBack, next = nil, nil, time.Now().Add(retryPause)
		} else {
			next = k.nextDeadline()
		}
		var due <-chan time.Time
		if !next.IsZero() {
			due = time.After(time.Until(next))
		}
		for hasWork := false; !hasWork; {
			select {
			case <-wake:
				hasWork = true
			case <-setBack:
				hasWork = true
			case <-due:
				hasWork = true
			case <-check:
				hasWork, check = k.checkClock(), ticker.Next()
			case <-ctx.Done():
				return
			}
		}
	}
}

// dueApps returns the apps whose deadlines have passed. k.mu is held.
func (k *Keeper) dueApps() (apps []string) {
	now := time.Now()
	k.deadlines.Ascend(func(d deadline) bool {
		if d.at.After(now) {
			return false
		}
		apps = append(apps, d.app)
		return true
	})
	return apps
}

func (k *Keeper) nextDeadline() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	first, _ := k.deadlines.Min()
	return first.at
}

func (k *Keeper) storeFiles() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.firstServed.store()
	k.settings.store()
}

// settle decides with Settled facts for all apps that ask for it, after one wait for the log, and performs their writes.
func (k *Keeper) settle(ctx context.Context) error {
	b := &batch{settledAt: k.unsettledRows()}
	if len(b.settledAt) == 0 {
		return nil
	}
	if err := k.awaitSettled(ctx); err != nil {
		return err
	}
	k.redecide(b, func() []string {
		b.fileCommittedMs = k.cfg.Node.FileCommittedMs() // with the lock, so that no newer rule gets the time of the previous file
		return slices.Sorted(maps.Keys(b.settledAt))
	})
	return k.write(ctx, b.writes)
}

func (k *Keeper) awaitSettled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	return errors.Join(k.cfg.Clock.WaitSettled(ctx), k.cfg.Node.Settled(ctx))
}

func (k *Keeper) unsettledRows() map[string]rowVersions {
	k.mu.Lock()
	defer k.mu.Unlock()
	versions := make(map[string]rowVersions, len(k.unsettled))
	for app := range k.unsettled {
		starts, identities := k.rows(app)
		versions[app] = rowVersions{starts.Version, identities.Version}
	}
	return versions
}

// write performs writes until one fails. The apps whose writes have not succeeded are decided again.
func (k *Keeper) write(ctx context.Context, writes []appWrite) (err error) {
	var again []string
	conflict := false
	for part := range slices.Chunk(writes, concurrentWrites) {
		failures := slices.Repeat([]error{err}, len(part))
		if err == nil {
			failures = parallel.Each(part, func(w appWrite) error {
				ctx, cancel := context.WithTimeout(ctx, logTimeout)
				defer cancel()
				_, err := k.cfg.Log.Swap(ctx, w.Put, w.Version, w.Value == nil)
				return err
			})
		}
		for i, failure := range failures {
			if failure != nil {
				again = append(again, part[i].app)
			}
			if errors.Is(failure, tables.ErrExists) { // another node was first, and the remaining rows may still need a write
				conflict = true
			} else {
				err = cmp.Or(err, failure)
			}
		}
	}
	k.redecide(&batch{}, func() []string { return again })
	if err == nil && conflict {
		return tables.ErrExists
	}
	return err
}
