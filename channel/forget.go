package channel

import (
	"slices"
	"time"

	"innkeeper/actor"
)

// forget deletes messages of a copy.
func (r *replica) forget(f *Forgotten) {
	for key, c := range r.channels {
		if f.In(key.app, key.name) {
			c.History().Forget(f)
		}
	}
}

// deletedKept is for how long deletions are applied to histories that come here: longer than any node has messages in memory.
const deletedKept = 3 * time.Hour

// Forget deletes messages from the memory of this node, where it owns channels and where it keeps replicas. A history that is on its way
// to this node, to a partition that changes its owner, loses them when it is here.
func (h *Host) Forget(f Forgotten) {
	h.mu.Lock()
	h.deleted = append(slices.DeleteFunc(h.deleted, func(old Forgotten) bool {
		return old == f || h.cfg.Clock.Earliest().Sub(time.UnixMilli(old.UntilMs)) > deletedKept
	}), f)
	h.mu.Unlock()
	for l := h.layout.Load(); l != nil; l = l.former.Load() {
		for i := range l.parts {
			l.parts[i].forgetMessages(&f)
		}
	}
}

func (p *partition) forgetMessages(f *Forgotten) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.channels.all(func(a *activation) bool {
		if f.In(a.state.App(), a.state.Name()) {
			a.Offer(Input{Kind: InForget, Forget: f}, actor.NoLimit)
		}
		return true
	})
	for content := range p.replication.Histories() {
		content.(*replicaHistory).forget(f)
	}
}
