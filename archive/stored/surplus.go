package stored

import (
	"math/rand/v2"
	"slices"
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

// removeSurplus removes surplus copies until the node stops.
func (m *Messages) removeSurplus(s *archive.Store) {
	for seen := map[place]surplusCopy{}; m.pause(surplusEvery); {
		previous, table, silent, removed := seen, m.Cluster.Table(), map[string]bool{}, 0
		seen = map[place]surplusCopy{}
		for i, slot := range table.Slots {
			at, n := place{table.Began, uint32(i)}, len(table.Slots)
			holders := channel.Holders{Layout: at.layout, Part: at.part, First: ring.First(at.part, n), Last: ring.Last(at.part, n), Nodes: m.InSync(at.layout, at.part)}
			if slices.Contains(holders.Nodes, m.Node) {
				m.refetchRemoved(at, holders)
				continue
			}
			if slot.Owner == m.Node || !m.Cluster.Joined() || s.Damage() != nil {
				continue
			}
			found, channels, err := m.inspectCopy(s, at, holders)
			if err != nil || found.part == nil && len(channels) == 0 || !m.isReplicated(at, holders.Nodes, silent) {
				continue
			}
			if before, ok := previous[at]; !ok || before != found {
				seen[at] = found
			} else if m.removeCopy(s, at, found, channels) {
				removed++
			}
		}
		if removed > 0 {
			m.counts.surplus.Add(int64(removed))
			m.Logger.Info("removed surplus copies of stored messages", "partitions", removed)
		}
	}
}

func (m *Messages) inspectCopy(s *archive.Store, at place, hashes channel.Holders) (found surplusCopy, channels []archive.Channel, err error) {
	m.mu.RLock()
	found.part = m.parts[at]
	m.mu.RUnlock()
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
func (m *Messages) isReplicated(at place, holders []string, silent map[string]bool) bool {
	if len(holders) <= m.Replicas {
		return false
	}
	for _, node := range holders {
		if silent[node] || !m.Cluster.IsLive(node) {
			return false
		}
		began := time.Now()
		a, err := m.ask(m.life, node, question{at, forever})
		if silent[node] = time.Since(began) >= askTimeout; err != nil || !a.verified || a.since == (archive.Serial{}) || a.older != withNobody {
			return false
		}
	}
	return true
}

// removeCopy does nothing if this node has become a replica since the copy was inspected. The mark goes first, so that a crash cannot leave
// a partial copy that claims to be complete.
func (m *Messages) removeCopy(s *archive.Store, at place, found surplusCopy, channels []archive.Channel) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.parts[at] != found.part || !m.check(s.SetMark(at.mark(), nil, nil)) {
		return false
	}
	delete(m.parts, at)
	delete(m.verifications, at)
	m.removed[at], m.session = later(m.removed[at], found.newest), rand.Uint64()
	for _, c := range channels {
		m.check(s.EraseUnlessAfter(c, found.newest, nil))
	}
	return len(channels) > 0
}

// refetchRemoved restores a copy that was removed just before the partition log named this node as a replica.
func (m *Messages) refetchRemoved(at place, holders channel.Holders) {
	m.mu.RLock()
	_, removed := m.removed[at]
	m.mu.RUnlock()
	if removed {
		holders.Nodes = slices.DeleteFunc(holders.Nodes, func(node string) bool { return node == m.Node })
		m.SetSince(at.layout, at.part, channel.StampOf(m.Clock.Now().UnixMilli(), 0), []channel.Holders{holders}, nil)
	}
}
