package cluster

import (
	"slices"
	"time"

	"innkeeper/cluster/link"
)

// lastCopyFor bounds how long a death is postponed for the sake of messages in memory. It is their default retention.
const lastCopyFor = 2 * time.Minute

// spareLastCopies removes the members from causes that are still running and may have the only copy of a partition's messages. A node
// that is declared dead discards its memory, and the next owner would continue without it. Such a member has no lease, so its partitions
// are unavailable meanwhile.
func (t *livenessTracker) spareLastCopies(view *View, causes map[Peer]string, now time.Duration) {
	if t.cfg.InSync == nil || t.cfg.Replicas == 0 {
		return
	}
	var spared []Peer
	for p, cause := range causes {
		running := cause == causeExpired && t.links.IsRunning(link.Peer(p))
		if running && t.silence(p, now) < lastCopyFor && hasLastCopy(view, p.Node, causes, t.cfg.InSync) {
			spared = append(spared, p)
		}
	}
	for _, p := range spared {
		if _, known := t.spared[p]; !known {
			t.log.Warn("member is not declared dead yet, because it is running and has the only copy of some messages; check the network between the nodes",
				"member", p.Node, "limit", lastCopyFor)
		}
		t.spared[p] = now + t.cfg.LeaseTTL
	}
	// When the links return, the members renew one after the other, and their replicas are in flux. Each gets the time of a lease for that.
	for p, until := range t.spared {
		if now >= until {
			delete(t.spared, p)
		} else if causes[p] == causeExpired {
			delete(causes, p)
		}
	}
}

// hasLastCopy reports whether a node is an in-sync replica of a partition whose other replicas are all dead or dying.
func hasLastCopy(view *View, node string, dying map[Peer]string, inSync func(part uint32) []string) bool {
	survives := func(node string) bool {
		m, known := view.Member(node)
		_, dies := dying[m.Peer()]
		return known && m.State != Dead && !dies
	}
	for part := range view.Table.Slots {
		nodes := inSync(uint32(part))
		if slices.Contains(nodes, node) && !slices.ContainsFunc(nodes, survives) {
			return true
		}
	}
	return false
}
