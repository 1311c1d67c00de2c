package channels

import (
	"innkeeper/channel/frame"
	"innkeeper/cluster/clock"
	"innkeeper/raftstore"
	"innkeeper/raftstore/workers"
)

// fences checks the fencing tokens of publishes against the partition log.
type fences struct {
	log   *raftstore.WorkerLog
	clock *clock.Clock
}

func (f fences) writesAsClient(name string, token uint64) bool {
	return f.log.WritesAsClient(name, token, f.clock.Now().UnixMilli())
}

func (f fences) check(app, name string, epoch, token uint64) frame.Refusal {
	switch f.log.CheckFence(app, name, epoch, token) {
	case workers.Valid:
		return frame.Accepted
	case workers.Ended:
		return frame.Fenced
	}
	return frame.NotOwner
}
