package channels

import (
	"innkeeper/channel/frame"
	"innkeeper/raftstore"
	"innkeeper/raftstore/workers"
)

// fences checks the fencing tokens of publishes against the partition log.
type fences struct{ log *raftstore.WorkerLog }

func (f fences) check(app, name string, epoch, token uint64) frame.Refusal {
	switch f.log.CheckFence(app, name, epoch, token) {
	case workers.Valid:
		return frame.Accepted
	case workers.Ended:
		return frame.Fenced
	}
	return frame.NotOwner
}
