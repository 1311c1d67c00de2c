package host

import (
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
	"innkeeper/cluster/ring"
)

const (
	// spareWindow is how long after the last replica has left a new one still receives everything that it missed as backlog. It is half of
	// the shortest retention of a persisted channel.
	spareWindow = 30 * time.Second
	// pendingMax bounds how long a publish waits for a lost replica before that is removed from the in-sync set.
	pendingMax = 15 * time.Second
)

// spares returns the nodes other than the owner whose disks have every acknowledged message that is older than this replica's backlog.
func (r *replica) spares(record *replication.Record, owner string, now channel.Stamp) []string {
	if others := slices.DeleteFunc(record.Nodes(), func(node string) bool { return node == owner }); len(others) > 0 {
		return others
	}
	if !r.reachesBackTo(serial.Parse(record.FormerUntil), now) {
		return nil
	}
	return record.Former
}

// reachesBackTo reports whether the backlog has every stored message that was acknowledged after a time.
func (r *replica) reachesBackTo(at, now channel.Stamp) bool {
	if at.Less(r.since) || now.UnixMs()-at.UnixMs() > spareWindow.Milliseconds() {
		return false
	}
	for _, c := range r.channels {
		if evicted, _ := c.History().Bounds(); c.stored && r.since.Less(evicted) && evicted.UnixMs() > at.UnixMs()-pendingMax.Milliseconds() {
			return false
		}
	}
	return true
}

// previousHolders returns the nodes that have the partition's messages from before a repartition, if the backlog has all later ones. The first
// replica of a new layout has no other spares.
func (p *partition) previousHolders(r *replica, record *replication.Record) (list []channel.Holders) {
	former := p.of.former.Load()
	repartitioned := former != nil && record.RepartitionedAt != ""
	if !repartitioned || !r.reachesBackTo(serial.Parse(record.RepartitionedAt), p.host.now()) {
		return nil
	}
	for part, last := ring.Overlap(p.id, len(p.of.parts), len(former.parts)); part <= last; part++ {
		old, _ := p.host.cfg.Records.Record(former.began, part)
		list = append(list, former.holders(part, old.Nodes()))
	}
	return list
}
