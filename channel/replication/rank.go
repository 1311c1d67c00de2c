package replication

import "math"

// ownerRank is the rank of an owner's own history. Every other replica is ranked by its stream id.
const ownerRank = math.MaxUint64

// outranks reports whether one replica is preferable to another: a complete one wins, and otherwise the more recent one.
func outranks(complete bool, rank uint64, otherComplete bool, otherRank uint64) bool {
	if complete != otherComplete {
		return complete
	}
	return rank > otherRank
}

// rank describes this node's replica of a term: its rank, or 0 if there is none, and whether it is in sync.
func (r *receiver) rank(epoch uint64, record *Record) (rank uint64, inSync bool) {
	own, ok := r.current.labelIn(epoch)
	if !ok {
		return 0, false
	}
	rank = own.stream
	if rank == 0 {
		rank = ownerRank
	}
	if record.Epoch == epoch {
		member, ok := record.Find(r.env.Self)
		return rank, ok && r.current.covers(label{epoch, member.Stream})
	}
	return rank, r.current.complete // the term never served, so nothing was acknowledged without this replica
}
