package channel

import (
	"slices"

	"innkeeper/actor"
	"innkeeper/channel/serial"
)

// Estimated bytes beside the messages and members themselves. TestFootprintMatchesTheHeap compares them with the heap.
const (
	channelCost = 400
	historyCost = 350
	streamCost  = 150
	recordCost  = 220 // of a delivery with an offset
	packedCost  = 75  // of the same, packed
	knownIDCost = 90
	keyCost     = 500
	// packedSaving is how much smaller than its estimate a packed entry is.
	packedSaving = 210
	// idleEntries bounds the entries of an idle stream, because they are scanned after each change.
	idleEntries = 256
)

// Idle classifies a closed channel that has nothing left but the position of its stream, and the presence events of members that have left.
// That is cheap to lose: its next subscriber gets a new epoch.
type Idle uint8

// The classes, in the order in which they are dropped.
const (
	notIdle     Idle = iota
	IdleUnused       // nothing was published in its epoch
	IdleExpired      // its messages have expired, or it has presence events
)

// footprint is a channel's estimated size in bytes, with its Idle class in the two lowest bits.
type footprint uint32

func (f footprint) bytes() int64 { return int64(f &^ 3) }
func (f footprint) idle() Idle   { return Idle(f & 3) }

func newFootprint(bytes int, idle Idle) footprint {
	return footprint(min(bytes, 1<<31-1))&^3 | footprint(idle)
}

func (s *State) footprint() footprint {
	idle := notIdle
	if !s.occupancy.IsOpen() && !s.occupancy.Restoring() && !s.extras.awaitsPermit() && s.presence == nil {
		idle = s.past.idle()
	}
	return newFootprint(channelCost+len(s.name)+s.past.size()+s.presence.Size(), idle)
}

func (c *copied) footprint() footprint {
	idle := notIdle
	if c.present.Len() == 0 {
		idle = c.history.idle()
	}
	return newFootprint(channelCost/2+c.history.size()+c.present.Size(), idle)
}

// size estimates the memory of a history. h may be nil.
func (h *history) size() int {
	if h == nil {
		return 0
	}
	n := h.bytes
	if len(h.entries) > 0 && h.entries[max(h.shown-1, 0)/2].isPacked() {
		n -= packedSaving * h.shown
	}
	if st := h.stream; st != nil {
		logBytes, perRecord := st.bytes, recordCost
		if len(st.log) > 0 && st.log[len(st.log)/2].packed != "" {
			logBytes, perRecord = st.bytes-packedSaving*len(st.log), packedCost
		}
		n = max(n, logBytes) + streamCost + perRecord*len(st.log) + keyCost*len(st.keys) // the log shares its deliveries with the entries
		if len(h.entries) == 0 {
			n += entryCost // the tip
		}
	}
	return n + historyCost + knownIDCost*h.old.len() + h.older.size()
}

// idle classifies a history. A durable stream is never idle, because its disk continues the epoch. h may be nil.
func (h *history) idle() Idle {
	if h == nil || h.stream == nil || h.old != nil || h.older != nil || len(h.entries) > idleEntries || h.pending() {
		return notIdle
	}
	st := h.stream
	if st.tip.d == nil || st.tip.d.Mark.Durable || len(st.log)+len(st.keys) > 0 {
		return notIdle
	}
	class := IdleUnused
	if st.tip.d.Mark.Top > 0 {
		class = IdleExpired
	}
	for i := range h.entries {
		switch e := &h.entries[i]; {
		case len(e.presence()) > 0:
			class = IdleExpired
		case e.hasMessages() || e.kept.ID != "":
			return notIdle
		}
	}
	return class
}

// awaitsRule reports whether a history has presence events after a rule's cursor.
func (h *history) awaitsRule(taps Taps, cursor Stamp) bool {
	return taps&TapHistory != 0 && slices.ContainsFunc(h.entries, func(e entry) bool { return len(e.presence()) > 0 && cursor.Less(e.stamp) })
}

// DropIdle forgets the idle streams of some apps up to a class, in owned channels and in replicas. It returns their number.
//
// Owners and replicas may do that independently: every delivery carries the complete state of its stream, and a new owner without that
// state begins a new epoch. Presence events that a rule has not delivered yet are kept.
func (h *Host) DropIdle(apps map[string]Idle) (dropped int) {
	due := func(app string, f footprint) bool { return f.idle() != notIdle && f.idle() <= apps[app] }
	h.eachPartition(func(p *partition) {
		p.channels.all(func(a *activation) bool {
			a.mu.Lock()
			s := &a.state
			drop := a.disk == nil && !a.retired && due(s.App(), s.footprint()) && (a.tap == nil || !s.past.awaitsRule(a.tap.what, a.tap.told))
			if drop {
				s.expired, s.past = serial.Max(s.expired, s.past.last), nil
				a.charge(s.footprint())
				dropped++
			}
			a.mu.Unlock()
			if drop {
				a.Offer(Input{Kind: InTick}, actor.NoLimit) // it stops if nothing else is left
			}
			return true
		})
		for history := range p.replication.Histories() {
			r := replicaOf(history)
			for key, c := range r.channels {
				if !c.stored && due(key.app, c.charged) && !c.awaitsRule(h.cfg.Settings(key.app, key.name).Taps, c.told) {
					r.remove(key, c)
					dropped++
				}
			}
		}
	})
	return dropped
}
