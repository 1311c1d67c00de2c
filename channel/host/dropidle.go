package host

import (
	"iter"

	"innkeeper/actor"
	"innkeeper/channel"
	"innkeeper/channel/history"
)

// DropIdle forgets the idle streams of some apps up to a class, in owned channels and in replicas. It returns their number.
//
// Owners and replicas may do that independently: every delivery carries the complete state of its stream, and a new owner without that
// state begins a new epoch. Presence events that a rule has not delivered yet are kept.
func (h *Host) DropIdle(apps map[string]history.Idle) (dropped int) {
	due := func(app string, f channel.Footprint) bool {
		return f.Idle() != history.NotIdle && f.Idle() <= apps[app]
	}
	h.eachPartition(func(p *partition) {
		p.channels.all(func(a *activation) bool {
			a.mu.Lock()
			s := &a.state
			drop := a.disk == nil && !a.retired && due(s.App(), s.Footprint()) && (a.progress == nil || !awaitsRule(a.progress.what, s.History().Entries(a.progress.delivered)))
			if drop {
				s.History().Clear()
				a.charge(s.Footprint())
				dropped++
			}
			a.mu.Unlock()
			if drop {
				a.Offer(channel.Input{Kind: channel.InTick}, actor.NoLimit) // it stops if nothing else is left
			}
			return true
		})
		for content := range p.replication.Histories() {
			r := replicaOf(content)
			for key, c := range r.channels {
				if !c.stored && due(key.app, c.charged) && !awaitsRule(h.cfg.Settings(key.app, key.name).RuleSources, c.History().Entries(c.told)) {
					r.remove(key, c)
					dropped++
				}
			}
		}
	})
	return dropped
}

// awaitsRule reports whether some entries include presence events that a rule must still deliver.
func awaitsRule(sources channel.RuleSources, undelivered iter.Seq[history.Entry]) bool {
	if sources&channel.SourceHistory != 0 {
		for e := range undelivered {
			if len(e.Delivery.Presence) > 0 {
				return true
			}
		}
	}
	return false
}
