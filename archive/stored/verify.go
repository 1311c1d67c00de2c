package stored

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/remote"
	"innkeeper/channel"
	"innkeeper/cluster/ring"
)

// A disk cannot tell whether it is up to date. After a restart it may be a restored snapshot, or it may have lost the end of its write-ahead
// log, and it still looks consistent. Every partition is therefore unverified when the process starts, and becomes verified in one of two ways:
//
//   - The node joins the in-sync replica set and fetches the older messages from a verified node.
//   - The node merges the partition from every other member (anti-entropy by set union). Reads include those members until then; see union.go.
//
// Only a verified node can prove that a message which it lacks was never acknowledged. A fetch from any other node removes nothing.

// verification is the state of one partition that this process has owned or replicated. It is never written to disk. Guarded by catalog.mu.
type verification struct {
	verified bool
	merging  bool            // no single node can vouch for the partition, so it is merged from all members
	merged   map[string]bool // members whose messages are on this disk
}

// verifyWait is how long a backup waits for the verification of a partition.
const verifyWait = 5 * time.Second

// verifier brings a partition up to date when this node starts to own or replicate it.
type verifier struct {
	*env
	catalog *catalog
	client  *peerClient
	fetcher *fetcher
	dedup   *deduplicator

	recovered atomic.Int64 // publishes merged from other nodes
}

// awaitVerified waits until a node's copy of a partition is verified.
func (vf *verifier) awaitVerified(ctx context.Context, at place, node string) error {
	for deadline := time.Now().Add(verifyWait); ; {
		verified, err := vf.isVerifiedOn(ctx, at, node)
		if verified || err != nil {
			return err
		}
		down := vf.catalog.downMembers()
		switch {
		case len(down) > 0:
			return fmt.Errorf("its copy may be incomplete until it has been compared with %s: start those nodes, or remove them with `innkeeper cluster remove`", strings.Join(down, ", "))
		case time.Now().After(deadline):
			return fmt.Errorf("%w or compared with other nodes", errFetching)
		case !vf.pause(settlePoll) || ctx.Err() != nil:
			return cmp.Or(ctx.Err(), vf.life.Err())
		}
	}
}

func (vf *verifier) isVerifiedOn(ctx context.Context, at place, node string) (bool, error) {
	if node == vf.Node {
		vf.catalog.mu.RLock()
		defer vf.catalog.mu.RUnlock()
		return vf.catalog.verified(at), nil
	}
	a, err := vf.client.ask(ctx, node, question{at, forever})
	return a.verified, err
}

// Verify implements channel.Archive.
func (vf *verifier) Verify(layout uint64, number uint32) {
	vf.catalog.mu.Lock()
	defer vf.catalog.mu.Unlock()
	if at := (place{layout, number}); vf.catalog.verifications[at] == nil {
		vf.startMerge(at)
	}
}

// Distrust marks all partitions as unverified and merges them again from the other members. Call it after the store has lost data while the
// process was running. Fetches that other nodes have started from this one fail and start over.
func (vf *verifier) Distrust() {
	vf.catalog.mu.Lock()
	defer vf.catalog.mu.Unlock()
	vf.catalog.session = rand.Uint64()
	for at := range vf.catalog.verifications {
		vf.startMerge(at)
	}
}

// startMerge replaces the verification of a partition with one that merges from all members. catalog.mu is held.
func (vf *verifier) startMerge(at place) {
	v := &verification{merging: true}
	vf.catalog.verifications[at] = v
	if s := vf.store.Load(); s != nil && vf.life.Err() == nil {
		vf.running.Go(func() { vf.merge(s, at, v) })
	}
}

// catchUp fetches what a partition lacks and then verifies it. v is nil for a fetch that an earlier process began: finishing that one proves
// nothing about what was published later.
func (vf *verifier) catchUp(s *archive.Store, at place, p *part, v *verification) {
	if len(p.lacks) > 0 {
		vf.fetcher.fetch(s, at, p, v)
	}
	vf.catalog.mu.RLock()
	merging := v != nil && v.merging
	vf.catalog.mu.RUnlock()
	if merging {
		vf.merge(s, at, v)
	}
}

// fetchedFrom records that a fetch is complete. catalog.mu is held.
func (v *verification) fetchedFrom(sources []*source) {
	if v != nil && !v.merging {
		v.merging = anyUnverified(sources)
		v.verified = !v.merging
	}
}

// anyUnverified reports whether a source has been located that cannot vouch for its messages. catalog.mu is held.
func anyUnverified(sources []*source) bool {
	return slices.ContainsFunc(sources, func(s *source) bool { return s.isKnown() && !s.verified })
}

// merge copies the messages of a partition from every other member, and then marks it as verified. It waits for members that are down until
// they return or are removed from the cluster.
func (vf *verifier) merge(s *archive.Store, at place, v *verification) {
	for {
		table := vf.Cluster.Table()
		if table.Began > at.layout {
			vf.catalog.mu.Lock()
			delete(vf.catalog.verifications, at) // the partitions of the new layout have their own
			vf.catalog.mu.Unlock()
			return
		}
		if vf.Cluster.Joined() && table.Began == at.layout && int(at.part) < len(table.Slots) {
			hashes := channel.Holders{First: ring.First(at.part, len(table.Slots)), Last: ring.Last(at.part, len(table.Slots))}
			if vf.mergeRound(s, at, v, hashes) {
				return
			}
		}
		if !vf.pause(fetchAgain) {
			return
		}
	}
}

// mergeRound tries each unmerged member once. It reports whether the verification is complete or has been replaced.
func (vf *verifier) mergeRound(s *archive.Store, at place, v *verification, hashes channel.Holders) (done bool) {
	vf.catalog.mu.RLock()
	current, nodes := vf.catalog.verifications[at] == v, vf.catalog.unmerged(at)
	vf.catalog.mu.RUnlock()
	if !current {
		return true
	}
	var merged []string
	for _, node := range nodes {
		if !vf.Cluster.IsLive(node) {
			vf.client.outages.clear(node)
			vf.client.absences.note(node, time.Now())
			continue
		}
		if err := vf.mergeFrom(s, at, node, vf.client.archiveOf(node), hashes); err != nil {
			vf.Logger.Debug("merging stored messages failed and will be retried", "partition", at.part, "from", node, "err", err)
			continue
		}
		merged = append(merged, node)
	}
	vf.catalog.mu.Lock()
	defer vf.catalog.mu.Unlock()
	if v.merged == nil {
		v.merged = map[string]bool{}
	}
	for _, node := range merged {
		v.merged[node] = true
	}
	v.verified = len(merged) == len(nodes)
	return v.verified
}

// mergeFrom copies the messages in a hash range that another node has and this disk lacks.
func (vf *verifier) mergeFrom(s *archive.Store, at place, node string, from remote.Source, hashes channel.Holders) error {
	empty := true
	// The probe runs before a slot is taken, so that an unresponsive node does not hold up fetches from the others.
	err := from.Channels(hashes.First, hashes.Last, archive.Channel{}, func(archive.Channel, archive.Usage) bool { empty = false; return false })
	if err != nil && !hasNoStore(err) {
		return err
	}
	vf.client.absences.clear(node)
	if vf.client.outages.clear(node); empty {
		return nil
	}
	began := archive.Serial{Ms: vf.Clock.Now().UnixMilli()}
	vf.catalog.mu.RLock()
	t := transfer{fe: vf.fetcher, store: s, at: at, part: vf.catalog.parts[at], from: newSource(hashes, began)}
	vf.catalog.mu.RUnlock()

	recovered := 0
	err = t.run(func(plan remote.Plan) error {
		plan.Merge, plan.Until, plan.Entry = true, archive.Serial{}, vf.dedup.newImporter(s).entry
		plan.Disputed = func(c archive.Channel, keep archive.Keep, d remote.Dispute) error {
			recovered += len(d.Copied)
			err := vf.dedup.removeRetried(s, c, keep, d)
			if vf.Recovered != nil && len(d.Copied) > 0 {
				vf.Recovered(c.App, c.Name, stampOf(d.Copied[len(d.Copied)-1]))
			}
			return err
		}
		if err := remote.Fetch(vf.life, s, from, plan); err != nil {
			return err
		}
		return vf.fetcher.adoptWatched(s, node, hashes)
	})
	if recovered > 0 {
		vf.recovered.Add(int64(recovered))
		vf.Logger.Info("recovered stored messages that were missing from this node's disk", "partition", at.part, "from", node, "publishes", recovered)
	}
	return errors.Join(err, vf.life.Err())
}

// SetSince implements channel.Archive.
func (vf *verifier) SetSince(layout uint64, number uint32, since channel.Stamp, from []channel.Holders, done func()) {
	at := place{layout, number}
	vf.catalog.mu.Lock()
	s := vf.store.Load() // readMarks writes down what came before
	if s == nil && vf.noneStored() {
		from = nil // no node keeps anything yet
	}
	removed, wasRemoved := vf.catalog.removed[at] // a surplus copy may have been removed while the replica was being sent
	p := vf.catalog.parts[at].next(vf.Node, later(serialOf(since), removed), from)
	delete(vf.catalog.removed, at)
	v := &verification{merging: len(p.lacks) == 0}
	vf.catalog.parts[at], vf.catalog.verifications[at] = p, v
	vf.catalog.mu.Unlock()
	if s == nil {
		if done != nil {
			go done()
		}
		return
	}
	vf.check(s.SetMark(at.mark(), p.encode(), vf.answer(done)))
	vf.running.Go(func() {
		if !wasRemoved || s.Sync(vf.life) == nil { // the fetch must not see what is about to be removed
			vf.catchUp(s, at, p, v)
		}
	})
}
