package stored

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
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

// verification is the state of one partition that this process has owned or replicated. It is never written to disk. Guarded by Messages.mu.
type verification struct {
	verified bool
	merging  bool            // no single node can vouch for the partition, so it is merged from all members
	merged   map[string]bool // members whose messages are on this disk
}

// verified reports whether this disk is known to have every acknowledged message of a partition. A partition of an earlier layout never
// is, because its messages may have been removed as a surplus copy under the current one. m.mu is held.
func (m *Messages) verified(at place) bool {
	v, p := m.verifications[at], m.parts[at]
	return v != nil && v.verified && p != nil && len(p.lacks) == 0 && at.layout >= m.Cluster.Table().Began
}

// verifyWait is how long a backup waits for the verification of a partition.
const verifyWait = 5 * time.Second

// awaitVerified waits until a node's copy of a partition is verified. A node of the previous release cannot tell, and is accepted.
func (m *Messages) awaitVerified(ctx context.Context, at place, node string) error {
	for deadline := time.Now().Add(verifyWait); ; {
		verified, err := m.isVerifiedOn(ctx, at, node)
		if verified || err != nil {
			return err
		}
		down := slices.DeleteFunc(m.Cluster.Nodes(), func(n string) bool { return n == m.Node || m.Cluster.IsLive(n) })
		switch {
		case len(down) > 0:
			return fmt.Errorf("its copy may be incomplete until it has been compared with %s: start those nodes, or remove them with `innkeeper cluster remove`", strings.Join(down, ", "))
		case time.Now().After(deadline):
			return fmt.Errorf("%w or compared with other nodes", errFetching)
		case !m.pause(settlePoll) || ctx.Err() != nil:
			return cmp.Or(ctx.Err(), m.life.Err())
		}
	}
}

func (m *Messages) isVerifiedOn(ctx context.Context, at place, node string) (bool, error) {
	if node == m.Node {
		m.mu.RLock()
		defer m.mu.RUnlock()
		return m.verified(at), nil
	}
	a, err := m.ask(ctx, node, question{at, forever})
	return err == nil && (a.verified || !m.Cluster.VerifiesMessages(node)), err
}

// Verify implements channel.Archive.
func (m *Messages) Verify(layout uint64, number uint32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if at := (place{layout, number}); m.verifications[at] == nil {
		m.startMerge(at)
	}
}

// Distrust marks all partitions as unverified and merges them again from the other members. Call it after the store has lost data while the
// process was running. Fetches that other nodes have started from this one fail and start over.
func (m *Messages) Distrust() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.session = rand.Uint64()
	for at := range m.verifications {
		m.startMerge(at)
	}
}

// startMerge replaces the verification of a partition with one that merges from all members. m.mu is held.
func (m *Messages) startMerge(at place) {
	v := &verification{merging: true}
	m.verifications[at] = v
	if s := m.store.Load(); s != nil && m.life.Err() == nil {
		m.running.Go(func() { m.merge(s, at, v) })
	}
}

// catchUp fetches what a partition lacks and then verifies it. v is nil for a fetch that an earlier process began: finishing that one proves
// nothing about what was published later.
func (m *Messages) catchUp(s *archive.Store, at place, p *part, v *verification) {
	if len(p.lacks) > 0 {
		m.fetch(s, at, p, v)
	}
	m.mu.RLock()
	merging := v != nil && v.merging
	m.mu.RUnlock()
	if merging {
		m.merge(s, at, v)
	}
}

// fetchedFrom records that a fetch is complete. Messages.mu is held.
func (v *verification) fetchedFrom(sources []*source) {
	if v != nil && !v.merging {
		v.merging = anyUnverified(sources)
		v.verified = !v.merging
	}
}

// anyUnverified reports whether a source has been located that cannot vouch for its messages. Messages.mu is held.
func anyUnverified(sources []*source) bool {
	return slices.ContainsFunc(sources, func(s *source) bool { return s.isKnown() && !s.verified })
}

// unmerged lists the members that may have acknowledged messages of a partition that this disk lacks. m.mu is held.
func (m *Messages) unmerged(at place) []string {
	v, p := m.verifications[at], m.parts[at]
	if v == nil || v.verified || !v.merging && (p == nil || !anyUnverified(p.lacks)) {
		return nil
	}
	return slices.DeleteFunc(m.Cluster.Nodes(), func(node string) bool {
		return node == m.Node || v.merged[node] || !m.Cluster.KeepsMessages(node)
	})
}

// merge copies the messages of a partition from every other member, and then marks it as verified. It waits for members that are down until
// they return or are removed from the cluster.
func (m *Messages) merge(s *archive.Store, at place, v *verification) {
	for {
		table := m.Cluster.Table()
		if table.Began > at.layout {
			m.mu.Lock()
			delete(m.verifications, at) // the partitions of the new layout have their own
			m.mu.Unlock()
			return
		}
		if m.Cluster.Joined() && table.Began == at.layout && int(at.part) < len(table.Slots) {
			hashes := channel.Holders{First: ring.First(at.part, len(table.Slots)), Last: ring.Last(at.part, len(table.Slots))}
			if m.mergeRound(s, at, v, hashes) {
				return
			}
		}
		if !m.pause(fetchAgain) {
			return
		}
	}
}

// mergeRound tries each unmerged member once. It reports whether the verification is complete or has been replaced.
func (m *Messages) mergeRound(s *archive.Store, at place, v *verification, hashes channel.Holders) (done bool) {
	m.mu.RLock()
	current, nodes := m.verifications[at] == v, m.unmerged(at)
	m.mu.RUnlock()
	if !current {
		return true
	}
	var merged []string
	for _, node := range nodes {
		if !m.Cluster.IsLive(node) {
			m.outages.clear(node)
			continue
		}
		if err := m.mergeFrom(s, at, node, m.archiveOf(node), hashes); err != nil {
			m.Logger.Debug("merging stored messages failed and will be retried", "partition", at.part, "from", node, "err", err)
			continue
		}
		merged = append(merged, node)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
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
func (m *Messages) mergeFrom(s *archive.Store, at place, node string, from remote.Source, hashes channel.Holders) error {
	empty := true
	// The probe runs before a slot is taken, so that an unresponsive node does not hold up fetches from the others.
	err := from.Channels(hashes.First, hashes.Last, archive.Channel{}, func(archive.Channel, archive.Usage) bool { empty = false; return false })
	if err != nil && !hasNoStore(err) {
		return err
	}
	if m.outages.clear(node); empty {
		return nil
	}
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-m.life.Done():
		return m.life.Err()
	}
	began := archive.Serial{Ms: m.Clock.Now().UnixMilli()}
	transfer := &part{since: began, lacks: []*source{newSource(hashes, began)}}
	m.mu.RLock()
	p := m.parts[at]
	m.mu.RUnlock()

	plan, recovered := m.plan(s, at, p, transfer.lacks[0]), 0
	plan.Merge, plan.Until, plan.Entry = true, archive.Serial{}, m.newImporter(s).entry
	throttle := plan.Pause
	plan.Pause = func(ctx context.Context, bytes int) error {
		if bytes == 0 {
			return nil // a nearly full disk can still be verified if it lacks nothing
		}
		return throttle(ctx, bytes)
	}
	plan.Disputed = func(c archive.Channel, keep archive.Keep, copied []archive.Serial) error {
		recovered += len(copied)
		err := m.removeRetried(s, c, keep, copied)
		if m.Recovered != nil {
			m.Recovered(c.App, c.Name, stampOf(copied[len(copied)-1]))
		}
		return err
	}
	err = remote.Fetch(m.life, s, from, plan)
	if recovered > 0 {
		m.recovered.Add(int64(recovered))
		m.Logger.Info("recovered stored messages that were missing from this node's disk", "partition", at.part, "from", node, "publishes", recovered)
	}
	return errors.Join(err, m.life.Err())
}

// unverified counts the partitions that are waiting to be merged from another member.
func (m *Messages) unverified() (n int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for at := range m.verifications {
		if len(m.unmerged(at)) > 0 {
			n++
		}
	}
	return n
}
