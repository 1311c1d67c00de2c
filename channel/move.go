package channel

import (
	"time"

	"innkeeper/channel/frame"
)

// A planned move finds its old owner alive. The barrier is the same as after a death: the new owner serves when all
// gateways have registered with it. What the old owner adds is what only it knows, and what would take time to fetch:
// the history, which the new owner has been sent as its follower before the move, and the remains of what ran out.

// Prepared says whether a node has an in-sync replica of a partition that is owned here under this epoch. It is true when there
// is nothing to wait for.
func (h *Host) Prepared(part uint32, epoch uint64, node string) bool {
	l := h.layout.Load()
	if int64(part) >= int64(len(l.parts)) {
		return true
	}
	p := &l.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case h.cfg.Hosts == nil || h.cfg.Replicas == 0 || epoch < p.known:
		return true
	case p.at != serving || p.tenure.epoch != epoch:
		return false
	}
	return p.tenure.sender.InSync(node)
}

// Opened says whether a partition is served here under this epoch, or is another's by now.
func (h *Host) Opened(part uint32, epoch uint64) bool {
	l := h.layout.Load()
	if int64(part) >= int64(len(l.parts)) {
		return true
	}
	p := &l.parts[part]
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known > epoch || p.at == serving && p.tenure.epoch == epoch
}

// Remain notes what a channel would tell its next owner; nil for nothing. It is for the end of a tenure.
func (s *State) Remain(now Moment) *frame.Remains {
	r := &frame.Remains{App: s.app, Name: s.name, VacateMs: -1, UsedMs: -1}
	switch s.phase {
	case delaying:
		r.VacateMs = max((s.vacateAt - now.Since).Milliseconds(), 0)
	case vacating:
		r.VacateMs = 0
	}
	if s.open && !s.attached() {
		r.UsedMs = max((now.Since - s.usedAt).Milliseconds(), 0)
	}
	if r.VacateMs < 0 && r.UsedMs < 0 {
		return nil
	}
	return r
}

// Inherit takes over what the owner before has noted. It comes after Restore and before anything that gateways say; whoever
// holds the channel after all makes it void.
func (s *State) Inherit(now Moment, r *frame.Remains) {
	if r.VacateMs >= 0 && s.phase == delaying {
		s.vacateAt = now.Since + time.Duration(r.VacateMs)*time.Millisecond
	}
	if r.UsedMs >= 0 {
		used := time.Duration(r.UsedMs) * time.Millisecond
		s.open, s.usedAt = true, now.Since-min(used, s.profile.IdleClose)
	}
}
