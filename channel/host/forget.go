package host

import (
	"slices"
	"time"

	"innkeeper/actor"
	"innkeeper/channel"
)

// forget erases messages from a replica.
func (r *replica) forget(f *channel.Forgotten) {
	if f.Name != "" {
		key := replicaKey{f.App, f.Name}
		if c := r.channels[key]; c != nil && c.Forget(f) {
			r.remove(key, c)
		}
		return
	}
	for key, c := range r.channels {
		if f.In(key.app, key.name) && c.Forget(f) {
			r.remove(key, c)
		}
	}
}

// deletedKept is how long an erasure is applied to arriving histories. No node retains messages in memory for that long.
const deletedKept = 3 * time.Hour

// recentErasure is an erasure with the time at which this node applied it.
type recentErasure struct {
	channel.Forgotten
	at time.Time
}

// Forget erases messages from this node's memory, in owned channels and in replicas. It also applies to histories that are in transit to this
// node.
func (h *Host) Forget(f channel.Forgotten) {
	h.erasures.add(&f) // first, so that a reply is either dropped or erased
	h.mu.Lock()
	h.deleted = append(slices.DeleteFunc(h.deleted, func(old recentErasure) bool {
		return old.Forgotten == f || time.Since(old.at) > deletedKept
	}), recentErasure{f, time.Now()})
	h.mu.Unlock()
	if f.Timeless() {
		h.ReconfigureApps([]string{f.App}) // further publishes have the label of the next incarnation
	}
	for l := h.layout.Load(); l != nil; l = l.former.Load() {
		for i := range l.parts {
			l.parts[i].forgetMessages(&f)
		}
	}
}

func (p *partition) forgetMessages(f *channel.Forgotten) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.channels.ofApp(f.App, func(a *activation) bool {
		if f.In(a.state.App(), a.state.Name()) {
			a.Offer(channel.Input{Kind: channel.InForget, Forget: f}, actor.NoLimit)
		}
		return true
	})
	for content := range p.replication.Histories() {
		content.(*replicaHistory).forget(f)
	}
}
