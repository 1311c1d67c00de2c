package stored

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/remote"
)

// transfer copies messages of one partition from other nodes. It runs in one of the fetcher's slots, and only while the disk has enough
// free space. It waits for space outside the slot, so that transfers that need none can complete.
type transfer struct {
	fe    *fetcher
	store *archive.Store
	at    place
	part  *part
	from  *source

	expected, copied int64 // bytes
}

// errLowDisk interrupts a transfer. The next attempt copies only what is still missing.
var errLowDisk = errors.New("free disk space or shorten persist")

// spaceNeeded returns how many bytes must be free on a disk for a transfer of the given size. resuming adds the margin that keeps a
// paused transfer from pausing again immediately.
//
// Every restart causes a transfer for each partition, of the few messages that the node has missed. Until it completes, the node depends
// on its source for reads. Small transfers therefore continue as long as publishes are accepted. One for each partition takes at most half
// of the space between the two thresholds.
func spaceNeeded(size int64, partitions int, total uint64, resuming bool) uint64 {
	small := (share(total, roomFetched) - share(total, roomLeft)) / 2 / uint64(max(partitions, 1))
	switch {
	case size <= 0:
		return 0
	case uint64(size) <= small:
		return share(total, roomLeft)
	case resuming:
		return share(total, roomWarned)
	}
	return share(total, roomFetched)
}

// run calls fetch with a plan that limits bandwidth and disk usage. If the disk is too full, it waits for space and calls fetch again.
func (t *transfer) run(fetch func(remote.Plan) error) error {
	for {
		err := t.attempt(fetch)
		if !errors.Is(err, errLowDisk) {
			return err
		}
		if t.from.older == withAnother {
			return fmt.Errorf("%w, and %w", errFetching, err) // the older messages cannot be read until the caller has looked again
		}
		if err := t.awaitSpace(err); err != nil {
			return err
		}
	}
}

func (t *transfer) attempt(fetch func(remote.Plan) error) error {
	if err := t.takeSlot(); err != nil {
		return err
	}
	defer func() { <-t.fe.slots }()
	plan := t.fe.plan(t.store, t.from)
	plan.Admit = func(bytes int64) error {
		t.expected = t.copied + bytes
		return t.checkSpace(false)
	}
	plan.Pause = func(_ context.Context, bytes int) error {
		t.copied += int64(bytes)
		t.fe.fetched.Add(int64(bytes))
		if !t.fe.pause(time.Duration(bytes) * fetchesMax * time.Second / fetchRate) {
			return t.fe.life.Err()
		}
		return t.checkSpace(false)
	}
	return fetch(plan)
}

// takeSlot waits for the turn of the transfer, unless its source fails meanwhile. With a source that is still fetching itself, it waits
// only briefly, because the older messages cannot be read until the caller has looked again. Transfers from stopping nodes go first,
// because those nodes wait only for a limited time.
func (t *transfer) takeSlot() error {
	urgent := false
	for began := time.Now(); !t.sourceFailed(); {
		if !urgent && t.sourceIsLeaving() {
			urgent = true
			t.fe.urgent.Add(1)
			defer t.fe.urgent.Add(-1)
		}
		slots := t.fe.slots
		if !urgent && t.fe.urgent.Load() > 0 {
			slots = nil
		}
		select {
		case slots <- struct{}{}:
			return nil
		case <-time.After(livePoll):
		case <-t.fe.life.Done():
			return t.fe.life.Err()
		}
		if t.from.older == withAnother && time.Since(began) >= fetchAgain {
			return errFetching
		}
	}
	return errNodeFailed
}

func (t *transfer) sourceIsLeaving() bool {
	t.fe.catalog.mu.RLock()
	defer t.fe.catalog.mu.RUnlock()
	return slices.ContainsFunc(t.from.live, t.fe.Cluster.IsLeaving)
}

// sourceFailed is always false for a merge, which does not locate its source.
func (t *transfer) sourceFailed() bool { return t.from.isKnown() && t.fe.catalog.hasFailed(t.from) }

// checkSpace returns errLowDisk if the rest of the disk must be left to new messages.
func (t *transfer) checkSpace(resuming bool) error {
	free, total, err := t.fe.free(t.store)
	if err != nil || free >= spaceNeeded(max(t.expected, t.copied), len(t.fe.Cluster.Table().Slots), total, resuming) {
		return nil
	}
	return fmt.Errorf("%d of %d bytes are free on the disk of %s: %w", free, total, t.fe.Dir, errLowDisk)
}

// awaitSpace waits until the transfer can continue. It returns reason if the source fails, the part is replaced or the node stops.
func (t *transfer) awaitSpace(reason error) error {
	fe := t.fe
	fe.catalog.setError(t.from, reason)
	if fe.paused.Add(1) == 1 {
		fe.Logger.Warn("low disk space: fetching stored messages from other nodes is paused until 14% of the disk or 14 GB is free", "partition", t.at.part, "err", reason)
	}
	for {
		// Reads go to the source during the pause, so its failure must be noticed sooner than the next check of the disk.
		for waited := time.Duration(0); waited < roomEvery; waited += livePoll {
			if !fe.pause(livePoll) || !fe.catalog.isCurrent(t.at, t.part) || t.sourceFailed() {
				fe.paused.Add(-1)
				return reason
			}
		}
		if t.checkSpace(true) == nil {
			fe.catalog.setError(t.from, nil)
			if fe.paused.Add(-1) == 0 {
				fe.Logger.Info("disk space recovered: fetching stored messages again")
			}
			return nil
		}
	}
}
