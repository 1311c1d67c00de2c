package replication

import "innkeeper/channel/frame"

// label identifies a replica as a Record does: by the epoch of a term and a stream of that term. Stream 0 is the owner's own history.
type label struct{ epoch, stream uint64 }

// ancestorsMax is how many consecutive terms may end without serving before a replica forgets its label from the term before them.
const ancestorsMax = 16

// localReplica is a copy of a partition's history on this node: received from an owner, or retained from this node's own term.
type localReplica struct {
	label
	history  History
	source   frame.GatewayID
	frames   uint64 // backlog frames received
	complete bool   // it has the backlog and every publish that was acknowledged since

	ancestors []label         // earlier labels, from before later owners adopted it
	next      label           // set while a new owner is reconciling it
	successor frame.GatewayID // that owner

	sorted []frame.Position // cache of sortedChannels
}

// accepts reports whether frames of a stream belong to this replica. Once a new owner has started to reconcile it, the previous owner is
// fenced off and can get no more confirmations.
func (r *localReplica) accepts(from frame.GatewayID, l label) bool {
	switch {
	case r == nil:
		return false
	case r.next != label{}:
		return r.next == l && r.successor == from
	}
	return r.label == l && r.source == from
}

// labelIn returns the label that the replica had in a term.
func (r *localReplica) labelIn(epoch uint64) (label, bool) {
	if r == nil {
		return label{}, false
	}
	if r.epoch == epoch {
		return r.label, true
	}
	for _, l := range r.ancestors {
		if l.epoch == epoch {
			return l, true
		}
	}
	return label{}, false
}

// covers reports whether the replica has everything that a member of an in-sync set has. A later stream of the same term qualifies,
// because an owner acknowledges nothing between losing a replica and removing it from the set.
func (r *localReplica) covers(l label) bool {
	own, ok := r.labelIn(l.epoch)
	return ok && r.complete && own.stream >= l.stream
}

// newerThan reports whether an owner with a later epoch has written to the replica or claimed it.
func (r *localReplica) newerThan(epoch uint64) bool {
	return r != nil && max(r.epoch, r.next.epoch) > epoch
}

// relabel moves the replica into a new term. It keeps the old label, which the partition log may name until the new term commits its set.
func (r *localReplica) relabel(next label, owner frame.GatewayID) {
	r.ancestors = append(r.ancestors, r.label)
	if len(r.ancestors) > ancestorsMax {
		r.ancestors = r.ancestors[1:]
	}
	r.label, r.source, r.next, r.successor = next, owner, label{}, frame.GatewayID{}
}

// hasBacklog reports whether every backlog frame that a CopyEnd counts has arrived.
func (r *localReplica) hasBacklog(m *frame.CopyEnd) bool { return m.Complete && r.frames == m.Parts }

// received counts a frame of publishes and returns its confirmation.
func (r *localReplica) received(m *frame.CopyPart) *frame.Copied {
	if m.Old {
		r.frames++
	}
	return &frame.Copied{Stream: m.Stream, App: m.App, Name: m.Name, Serial: m.Deliveries[len(m.Deliveries)-1].Serial, Old: m.Old}
}
