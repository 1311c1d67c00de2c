package replication

import (
	"time"

	"innkeeper/channel/frame"
)

// timersKept is how long the timers of a term are kept for the next owner.
const timersKept = 15 * time.Second

// handoff serves a new owner that is taking over: it provides the timers of this node's last term and a copy of the local replica.
type handoff struct {
	env *env

	timers      []*frame.Remains
	timersEpoch uint64
	timersUntil time.Duration

	transfer      *Stream // of the local replica; nil if there is none
	transferUntil time.Duration
}

// keepTimers retains the timers of a term that has ended.
func (h *handoff) keepTimers(epoch uint64, timers []*frame.Remains) {
	h.timers, h.timersEpoch, h.timersUntil = timers, epoch, h.env.Now()+timersKept
}

// sendTimers sends the timers of the term that a request asks about. They must precede the CopyHave that the new owner waits for.
func (h *handoff) sendTimers(to frame.GatewayID, epoch uint64, m *frame.CopyFetch) {
	h.timersOf(askedEpoch(epoch, m)).send(h.env, to, epoch, m.Stream)
}

// timersOf returns the timers of a term. They are lost if this node did not serve that term, or has discarded them.
func (h *handoff) timersOf(epoch uint64) timerSet {
	if h.timersEpoch != epoch {
		return timerSet{lost: true}
	}
	return timerSet{channels: h.timers}
}

// askedEpoch is the term that a request sent under an epoch is about.
func askedEpoch(epoch uint64, m *frame.CopyFetch) uint64 { return epoch - 1 - m.Back }

// startTransfer begins to send a replica, if it is a complete one of the term that the request asks about.
func (h *handoff) startTransfer(replica *localReplica, to frame.GatewayID, epoch uint64, m *frame.CopyFetch) {
	if !replica.covers(label{epoch: askedEpoch(epoch, m)}) {
		return
	}
	h.stopTransfer()
	st := &Stream{Peer: Peer{GatewayID: to}, ID: m.Stream, env: h.env, epoch: epoch}
	for key, c := range replica.history.Channels() {
		if !c.Empty() {
			st.backlog = append(st.backlog, backlogItem{key: key, stored: c})
		}
	}
	since, floor := replica.history.Bounds()
	if st.Send(&frame.CopyBegin{Stream: st.ID, Since: since, Floor: max(floor, h.env.host.Floor())}) {
		h.transfer, h.transferUntil = st, h.env.Now()+requestTimeout
	}
}

func (h *handoff) stopTransfer() {
	if h.transfer != nil {
		h.transfer.permit.release()
		h.transfer = nil
	}
}

// stillWanted keeps the transfer to a new owner alive, and sends what it can, before a probe of that owner is answered.
func (h *handoff) stillWanted(by frame.GatewayID, epoch uint64) {
	if st := h.transfer; st != nil && st.epoch == epoch && st.GatewayID == by {
		now := h.env.Now()
		h.transferUntil = now + requestTimeout
		h.tick(now)
	}
}

// confirmed handles the new owner's confirmation of a frame.
func (h *handoff) confirmed(from frame.GatewayID, epoch uint64, m *frame.Copied) {
	switch st := h.transfer; {
	case st == nil || st.ID != m.Stream || st.epoch != epoch || st.GatewayID != from:
	case isStreamAck(m):
		h.stopTransfer()
	case m.Old:
		h.transferUntil = h.env.Now() + requestTimeout
		st.backlogConfirmed()
	}
}

// tick continues the transfer and drops what has timed out. It returns the next deadline, or 0.
func (h *handoff) tick(now time.Duration) (next time.Duration) {
	if h.transfer != nil && (now >= h.transferUntil || !h.transfer.pump()) {
		h.stopTransfer()
	}
	if h.transfer != nil {
		next = h.transferUntil
	}
	if h.timers != nil && now >= h.timersUntil {
		h.timers, h.timersEpoch = nil, 0
	}
	if h.timers != nil {
		next = Earliest(next, h.timersUntil)
	}
	return next
}
