package host

import (
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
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
	left := serial.Parse(record.FormerUntil)
	if left.Less(r.since) || now.UnixMs()-left.UnixMs() > spareWindow.Milliseconds() {
		return nil
	}
	for _, c := range r.channels {
		if evicted, _ := c.History().Bounds(); c.stored && r.since.Less(evicted) && evicted.UnixMs() > left.UnixMs()-pendingMax.Milliseconds() {
			return nil
		}
	}
	return record.Former
}
