package history

// Idle classifies a closed channel that has nothing left but the position of its stream, and the presence events of members that have left.
// That is cheap to lose: its next subscriber gets a new epoch.
type Idle uint8

// size estimates the memory of a history. b may be nil.
func (b *buffer) size() int {
	if b == nil {
		return 0
	}
	n := b.bytes
	if len(b.entries) > 0 && b.entries[max(b.released-1, 0)/2].isPacked() {
		n -= packedSaving * b.released
	}
	if st := b.stream; st != nil {
		logBytes, perRecord := st.bytes, recordCost
		if len(st.log) > 0 && st.log[len(st.log)/2].packed != "" {
			logBytes, perRecord = st.bytes-packedSaving*len(st.log), packedCost
		}
		n = max(n, logBytes) + streamCost + perRecord*len(st.log) + keyCost*len(st.keys) // the log shares its deliveries with the entries
		if len(b.entries) == 0 {
			n += entryCost // the tip
		}
	}
	return n + historyCost + knownIDCost*(b.oldIDs.len()+b.joinedIDs.len()) + b.loaded.size()
}

// idle classifies a history. A durable stream is never idle, because its disk continues the epoch. b may be nil.
func (b *buffer) idle() Idle {
	if b == nil || b.stream == nil || b.oldIDs != nil || b.loaded != nil || len(b.entries) > idleEntries || b.pending() {
		return NotIdle
	}
	st := b.stream
	if st.tip.d == nil || st.tip.d.Mark.Durable || len(st.log)+len(st.keys) > 0 {
		return NotIdle
	}
	class := IdleUnused
	if st.tip.d.Mark.Top > 0 {
		class = IdleExpired
	}
	for i := range b.entries {
		switch e := &b.entries[i]; {
		case len(e.presence()) > 0:
			class = IdleExpired
		case e.hasMessages() || e.kept.ID != "":
			return NotIdle
		}
	}
	return class
}

// Estimated bytes beside the messages and members themselves. TestFootprintMatchesTheHeap compares them with the heap.
const (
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

// The classes, in the order in which they are dropped.
const (
	NotIdle     Idle = iota
	IdleUnused       // nothing was published in its epoch
	IdleExpired      // its messages have expired, or it has presence events
)

// Size returns the estimated memory in bytes.
func (l *Log) Size() int { return l.buf.size() }

// Idle returns the class that the channel has if nothing else uses it.
func (l *Log) Idle() Idle { return l.buf.idle() }

// Size returns the estimated memory in bytes.
func (r *Replica) Size() int { return r.buf.size() }

// Idle returns the class that the replica has if the channel has no members.
func (r *Replica) Idle() Idle { return r.buf.idle() }
