package channel

import (
	"time"

	"innkeeper/channel/frame"
)

// A worker's publish carries the fencing token of its assignment, and the owner checks it against its copy of the partition log (G13).
// A worker can learn of its assignment before the owner's node does. Its publishes then wait, in order, until the copy has caught up.
const (
	fenceRetry    = 2 * time.Millisecond
	fencePatience = 5 * time.Second
	// fenceQueueBytes bounds the waiting publishes of a channel, as does heldMax. A single larger publish may still wait.
	fenceQueueBytes = 1 << 20
)

// Fences checks the fencing tokens of publishes.
type Fences interface {
	// CheckFence returns Accepted, Fenced if the assignment has ended, or NotOwner if that is not known yet. It must not block.
	CheckFence(app, name string, token uint64) frame.Refusal
}

// CheckFence implements Fences. The answer counts only under this tenure's epoch.
func (t *tenure) CheckFence(app, name string, token uint64) frame.Refusal {
	if check := t.partition.host.cfg.CheckFence; check != nil {
		return check(app, name, t.epoch, token)
	}
	return frame.Fenced
}

func (s *State) checkFence(now Moment, p *frame.Publish) frame.Refusal {
	if p.Fence == 0 {
		return frame.Accepted
	}
	return now.Fences.CheckFence(s.app, s.name, p.Fence)
}

// mustAwaitFence reports whether a publish has to wait for its token to become known, or behind others that do.
func (s *State) mustAwaitFence(now Moment, p *frame.Publish) bool {
	return p.Fence != 0 && !s.waiting && (len(s.unchecked) > 0 || s.checkFence(now, p) == frame.NotOwner)
}

func (s *State) awaitFence(now Moment, in Input, effects []Effect) []Effect {
	size := frame.Size(in.Publish.Messages)
	for i := range s.unchecked {
		size += frame.Size(s.unchecked[i].Publish.Messages)
	}
	if len(s.unchecked) >= heldMax || len(s.unchecked) > 0 && size > fenceQueueBytes {
		return s.refuse(in, frame.Busy, effects)
	}
	in.held = now.Since
	x := s.ownExtras()
	if x.unchecked = append(x.unchecked, in); len(x.unchecked) == 1 {
		x.recheckAt = now.Since + fenceRetry
	}
	return effects
}

// recheckFences continues with the waiting publishes whose tokens have become known.
func (s *State) recheckFences(now Moment, effects []Effect) []Effect {
	if !now.Leased {
		s.recheckAt = now.Since + leaseRetry
		return effects
	}
	queue := s.unchecked
	s.unchecked = nil
	for ; len(queue) > 0; queue = queue[1:] {
		if in := queue[0]; s.checkFence(now, in.Publish) != frame.NotOwner {
			effects = s.Step(now, in, effects)
		} else if now.Since-in.held >= fencePatience {
			effects = s.refuse(in, frame.Busy, effects)
		} else {
			break
		}
	}
	if x := s.ownExtras(); len(x.unchecked)+len(queue) > 0 {
		x.unchecked = append(x.unchecked, queue...)
		x.recheckAt = now.Since + max(fenceRetry, (now.Since-x.unchecked[0].held)/4)
	}
	return effects
}
