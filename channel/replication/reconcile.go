package replication

import (
	"slices"
	"time"

	"innkeeper/channel/frame"
)

// reconciler keeps the surviving in-sync replicas in the set across a change of owner, as Kafka's replicas truncate their logs after a
// leader change.
//
// All of them have the acknowledged publishes, but each may have a few unacknowledged ones that the others lack. Each reports its last
// offset per channel; the new owner sends what is missing and truncates what it does not have itself. That is safe because the owner's
// history comes from the memory of a process that the partition log names by its boot id, so it cannot be stale.
type reconciler struct {
	started bool
	pending []*reconciliation
}

// reconciliation is the state of one replica.
type reconciliation struct {
	request
	peer     Peer
	previous uint64 // its stream in the previous term
	phase    phase
	offsets  []frame.CopyPlace
	diff     *Stream // carries the difference, and afterwards the term's publishes
	refused  bool    // the node no longer has the replica
	unsent   bool    // a request could not be sent
}

type phase uint8

const (
	awaitingOffsets phase = iota
	haveOffsets
	awaitingAck
	reconciled
)

// step advances all replicas and reports whether none is left. One that drops out receives a full copy once the partition is served.
func (r *reconciler) step(s *Sender, record *Record, h History, registered bool) bool {
	if !r.started {
		r.started = true
		for _, member := range record.InSync {
			if s.env.isLivePeer(member.GatewayID) {
				r.pending = append(r.pending, &reconciliation{request: request{to: member.GatewayID}, previous: member.Stream})
			}
		}
	}
	if s.havePeers {
		r.pending = slices.DeleteFunc(r.pending, func(x *reconciliation) bool { return x.step(s, record.Epoch, h, registered) })
	}
	return len(r.pending) == 0
}

// step reports whether the replica has been reconciled or given up.
func (x *reconciliation) step(s *Sender, previousEpoch uint64, h History, registered bool) (over bool) {
	e, now := s.env, s.env.Now()
	if x.giveUpAt == 0 || !registered && x.phase == awaitingOffsets {
		x.giveUpAt = now + requestTimeout
	}
	i := slices.IndexFunc(s.peers, func(p Peer) bool { return p.GatewayID == x.to })
	if i >= 0 && s.peers[i] != x.peer { // a new session starts over
		x.peer, x.stream, x.retryAt, x.phase = s.peers[i], 0, 0, awaitingOffsets
	}
	switch {
	case x.refused || !e.host.IsLive(x.to) || now >= x.giveUpAt:
		return true
	case i < 0: // its link is down
		return registered
	case x.phase == reconciled:
		s.adopt(x.diff)
		return true
	case x.phase == haveOffsets:
		x.phase, x.diff = awaitingAck, &Stream{Peer: x.peer, ID: x.stream, env: e, epoch: s.epoch}
		x.extend(now, requestTimeout)
		sendDifference(x.diff, h, x.offsets)
		x.offsets = nil
	case x.phase == awaitingOffsets && now >= x.retryAt:
		x.stream, x.offsets, x.retryAt = e.nextStream(), nil, now+requestRetry
		if !e.Transport.ToHost(x.to, x.peer.Session, e.id, s.epoch, &frame.CopyResume{Stream: x.stream, Epoch: previousEpoch, Was: x.previous}) {
			if x.unsent {
				return true // the link has ended
			}
			x.unsent, x.retryAt = true, now+requestRetry/20 // a new session may have begun
		}
	}
	return false
}

// sendDifference makes a replica with the given offsets equal to a history.
func sendDifference(st *Stream, h History, offsets []frame.CopyPlace) {
	reported := make(map[Key]bool, len(offsets))
	for _, theirs := range offsets {
		key, last := Key{theirs.App, theirs.Name}, ""
		reported[key] = true
		c := h.Channel(key)
		if c != nil {
			_, last, _ = c.Offsets()
		}
		switch {
		case last < theirs.Serial:
			cut := &frame.CopyCut{Stream: st.ID, App: key.App, Name: key.Name, Serial: last}
			if c != nil {
				c.Members(func(d *frame.Delivery) { cut.Members = append(cut.Members, d) })
			}
			st.Send(cut)
			st.sent++
		case theirs.Serial < last:
			st.sendChannel(key, c, theirs.Serial)
		}
	}
	for key, c := range h.Channels() {
		if !reported[key] {
			st.sendChannel(key, c, "")
		}
	}
	st.finish()
}

func (r *reconciler) find(from frame.GatewayID, stream uint64, in phase) *reconciliation {
	for _, x := range r.pending {
		if x.stream == stream && x.to == from && x.phase == in {
			return x
		}
	}
	return nil
}

// reported handles one frame of a replica's offsets.
func (r *reconciler) reported(from frame.GatewayID, m *frame.CopyStands, now time.Duration) {
	if x := r.find(from, m.Stream, awaitingOffsets); x != nil {
		x.offsets, x.refused = append(x.offsets, m.Channels...), !m.Known
		if x.extend(now, requestTimeout); !m.More {
			x.phase = haveOffsets
		}
	}
}

// confirmed handles a replica's confirmation that it has applied the difference.
func (r *reconciler) confirmed(from frame.GatewayID, m *frame.Copied) {
	if x := r.find(from, m.Stream, awaitingAck); x != nil && isStreamAck(m) {
		x.phase = reconciled
		x.diff.env.host.Wake()
	}
}

func (r *reconciler) next() (at time.Duration) {
	for _, x := range r.pending {
		at = Earliest(at, x.next())
	}
	return at
}
