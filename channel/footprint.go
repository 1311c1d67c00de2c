package channel

import "innkeeper/actor"

// Estimated bytes beside the messages and members themselves. TestFootprintMatchesTheHeap compares them with the heap.
const (
	channelCost = 400
	historyCost = 350
	streamCost  = 150
	recordCost  = 200 // of a delivery with an offset
	knownIDCost = 90
	keyCost     = 500
	// packedSaving is how much smaller than its estimate a packed entry is.
	packedSaving = 210
)

// Idle classifies a closed channel that has nothing left but the position of its stream. That is cheap to lose: its next subscriber gets
// a new epoch.
type Idle uint8

// The classes, in the order in which they are dropped.
const (
	notIdle     Idle = iota
	IdleUnused       // nothing was published in its epoch
	IdleExpired      // its messages have expired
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
	if !s.open && !s.waiting && s.asking == nil && s.present == nil {
		idle = s.past.idle()
	}
	return newFootprint(channelCost+len(s.name)+s.past.size()+s.present.size(), idle)
}

func (c *copied) footprint() footprint {
	idle := notIdle
	if c.present.len() == 0 {
		idle = c.history.idle()
	}
	return newFootprint(channelCost/2+c.history.size()+c.present.size(), idle)
}

// size estimates the memory of a history. h may be nil.
func (h *history) size() int {
	if h == nil {
		return 0
	}
	n := h.bytes
	if len(h.entries) > 0 && h.entries[0].isPacked() {
		n -= packedSaving * h.shown
	}
	if st := h.stream; st != nil {
		n = max(n, st.bytes) + streamCost + recordCost*len(st.log) + keyCost*len(st.keys) // the log shares its deliveries with the entries
		if len(h.entries) == 0 {
			n += entryCost // the tip
		}
	}
	return n + historyCost + knownIDCost*h.old.len() + h.older.size()
}

// idle classifies a history. A durable stream is never idle, because its disk continues the epoch. h may be nil.
func (h *history) idle() Idle {
	if h == nil || h.stream == nil || h.old != nil || h.older != nil || len(h.entries) > 1 || h.pending() {
		return notIdle
	}
	switch st := h.stream; {
	case st.tip.d == nil || st.tip.d.Mark.Durable || len(st.log)+len(st.keys) > 0:
		return notIdle
	case len(h.entries) == 1 && (h.entries[0].kept != st.tip.d || !st.tip.d.IsEmpty() || st.tip.d.ID != ""):
		return notIdle
	case st.tip.d.Mark.Top == 0:
		return IdleUnused
	}
	return IdleExpired
}

// DropIdle forgets the idle streams of some apps up to a class, in owned channels and in replicas. It returns their number.
//
// Owners and replicas may do that independently: every delivery carries the complete state of its stream, and a new owner without that
// state begins a new epoch.
func (h *Host) DropIdle(apps map[string]Idle) (dropped int) {
	due := func(app string, f footprint) bool { return f.idle() != notIdle && f.idle() <= apps[app] }
	h.eachPartition(func(p *partition) {
		p.channels.all(func(a *activation) bool {
			a.mu.Lock()
			s := &a.state
			drop := a.disk == nil && !a.retired && due(s.app, s.footprint())
			if drop {
				s.expired, s.past = maxStamp(s.expired, s.past.last), nil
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
				if !c.stored && due(key.app, c.charged) {
					r.remove(key, c)
					dropped++
				}
			}
		}
	})
	return dropped
}
