package stored

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/cluster/ring"
)

// A node keeps its copy of a partition when it leaves the in-sync replica set, because the new replicas may still need it. The copy is
// removed when the partition log names a full set without this node, and every node of that set reports a complete and verified copy.

// surplusEvery is the interval between two checks. A copy is removed at the second check that finds it surplus and unchanged.
const surplusEvery = 15 * time.Second

// surplusCopy is this node's copy of a partition at one check.
type surplusCopy struct {
	part   *part
	newest archive.Serial
}

// surplusRemover removes the copies of partitions that this node no longer needs.
type surplusRemover struct {
	*env
	catalog  *catalog
	client   *peerClient
	verifier *verifier

	removedCopies atomic.Int64
}

// removeSurplus removes surplus copies until the node stops.
func (sr *surplusRemover) removeSurplus(s *archive.Store) {
	for seen := map[place]surplusCopy{}; sr.pause(surplusEvery); {
		previous, table, silent, removed := seen, sr.Cluster.Table(), map[string]bool{}, 0
		seen = map[place]surplusCopy{}
		mayRemove := sr.Cluster.Joined() && s.Damage() == nil && sr.retireLayouts(s, table, silent)
		for i, slot := range table.Slots {
			at, n := place{table.Began, uint32(i)}, len(table.Slots)
			holders := channel.Holders{Layout: at.layout, Part: at.part, First: ring.First(at.part, n), Last: ring.Last(at.part, n), Nodes: sr.InSync(at.layout, at.part)}
			if slices.Contains(holders.Nodes, sr.Node) {
				sr.refetchRemoved(at, holders)
				continue
			}
			if slot.Owner == sr.Node || !mayRemove || !sr.hasCopy(s, at, holders) || !sr.isReplicated(at, holders.Nodes, silent) {
				continue
			}
			found, channels, err := sr.inspectCopy(s, at, holders)
			if err != nil {
				continue
			}
			if before, ok := previous[at]; !ok || before != found {
				seen[at] = found
			} else if sr.removeCopy(s, at, found, channels) {
				removed++
			}
		}
		if removed > 0 {
			sr.removedCopies.Add(int64(removed))
			sr.Logger.Info("removed surplus copies of stored messages", "partitions", removed)
		}
	}
}

// retireLayouts drops the claims to partitions of earlier layouts, which a removal would make false, and reports whether none are left. It
// waits until every current partition is replicated, because until then other nodes may fetch by those claims.
func (sr *surplusRemover) retireLayouts(s *archive.Store, table ring.Table, silent map[string]bool) bool {
	sr.catalog.mu.RLock()
	earlier := slices.DeleteFunc(slices.Collect(maps.Keys(sr.catalog.parts)), func(at place) bool { return at.layout >= table.Began })
	sr.catalog.mu.RUnlock()
	if len(earlier) == 0 {
		return true
	}
	for i := range uint32(len(table.Slots)) {
		if !sr.isReplicated(place{table.Began, i}, sr.InSync(table.Began, i), silent) {
			return false
		}
	}
	sr.catalog.mu.Lock()
	defer sr.catalog.mu.Unlock()
	for _, at := range earlier {
		delete(sr.catalog.parts, at)
		delete(sr.catalog.verifications, at)
		sr.check(s.SetMark(at.mark(), nil, nil))
	}
	return true
}

func (sr *surplusRemover) hasCopy(s *archive.Store, at place, hashes channel.Holders) bool {
	sr.catalog.mu.RLock()
	found := sr.catalog.parts[at] != nil
	sr.catalog.mu.RUnlock()
	if !found { // an error postpones the removal
		_ = s.Channels(hashes.First, hashes.Last, archive.Channel{}, func(archive.Channel, archive.Usage) bool { found = true; return false })
	}
	return found
}

func (sr *surplusRemover) inspectCopy(s *archive.Store, at place, hashes channel.Holders) (found surplusCopy, channels []archive.Channel, err error) {
	sr.catalog.mu.RLock()
	found.part = sr.catalog.parts[at]
	sr.catalog.mu.RUnlock()
	err = s.Channels(hashes.First, hashes.Last, archive.Channel{}, func(c archive.Channel, _ archive.Usage) bool {
		channels = append(channels, c)
		return true
	})
	for i := 0; i < len(channels) && err == nil; i++ {
		err = s.Read(channels[i], archive.Range{Backwards: true}, func(at archive.Serial, _ []byte) bool {
			found.newest = later(found.newest, at)
			return false
		})
	}
	return found, channels, err
}

// isReplicated reports whether the holders are a full set of complete, verified copies. It records in silent the nodes that time out.
func (sr *surplusRemover) isReplicated(at place, holders []string, silent map[string]bool) bool {
	if len(holders) <= sr.Replicas {
		return false
	}
	for _, node := range holders {
		if node == sr.Node {
			if verified, _ := sr.verifier.isVerifiedOn(sr.life, at, node); verified {
				continue
			}
			return false
		}
		if silent[node] || !sr.Cluster.IsLive(node) {
			return false
		}
		began := time.Now()
		a, err := sr.client.ask(sr.life, node, question{at, forever})
		if silent[node] = time.Since(began) >= askTimeout; err != nil || !a.verified || a.since == (archive.Serial{}) || a.older != withNobody {
			return false
		}
	}
	return true
}

// removeCopy does nothing if this node has become a replica since the copy was inspected. The mark goes first, so that a crash cannot leave
// a partial copy that claims to be complete.
func (sr *surplusRemover) removeCopy(s *archive.Store, at place, found surplusCopy, channels []archive.Channel) bool {
	sr.catalog.mu.Lock()
	defer sr.catalog.mu.Unlock()
	if sr.catalog.parts[at] != found.part || !sr.check(s.SetMark(at.mark(), nil, nil)) {
		return false
	}
	delete(sr.catalog.parts, at)
	delete(sr.catalog.verifications, at)
	sr.catalog.removed[at], sr.catalog.session = later(sr.catalog.removed[at], found.newest), rand.Uint64()
	for _, c := range channels {
		sr.check(s.EraseUnlessAfter(c, found.newest, nil))
	}
	return len(channels) > 0
}

// refetchRemoved restores a copy that was removed just before the partition log named this node as a replica.
func (sr *surplusRemover) refetchRemoved(at place, holders channel.Holders) {
	sr.catalog.mu.RLock()
	_, removed := sr.catalog.removed[at]
	sr.catalog.mu.RUnlock()
	if removed {
		holders.Nodes = slices.DeleteFunc(holders.Nodes, func(node string) bool { return node == sr.Node })
		sr.verifier.SetSince(at.layout, at.part, channel.StampOf(sr.Clock.Now().UnixMilli(), 0), []channel.Holders{holders}, nil)
	}
}
