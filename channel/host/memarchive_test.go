package host

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// MemoryArchive is an Archive for simulations. What a power failure would leave of it is what was confirmed, and some of what
// was not: [MemoryArchive.PowerFailure].
type MemoryArchive struct {
	// Lies plants a bug: writes are confirmed before they are on disk.
	Lies bool
	// Peer is the archive of another node, nil while that is down. What it has of a partition is taken over at once.
	Peer func(node string) *MemoryArchive

	latency    time.Duration
	unverified atomic.Bool
	holders    atomic.Pointer[[]channel.Holders] // of the last SetSince

	mu      sync.Mutex
	disk    memoryRows
	queue   []memoryOp
	writing bool
	failed  bool
	full    bool
	fullAt  string // the node whose disk is full
}

type memoryRows struct {
	channels map[frame.Position][]channel.Stored
	since    map[[2]uint64]channel.Stamp
	trimmed  map[frame.Position]channel.Stamp
	sent     map[frame.Position]channel.Stamp
}

type memoryOp struct {
	read   func() // first, without the lock; nil: nothing
	apply  func(*memoryRows)
	done   func()
	writes bool // publishes
}

// NewMemoryArchive makes one that takes a while for each write to disk.
func NewMemoryArchive(latency time.Duration) *MemoryArchive {
	return &MemoryArchive{latency: latency, disk: memoryRows{map[frame.Position][]channel.Stored{}, map[[2]uint64]channel.Stamp{}, map[frame.Position]channel.Stamp{}, map[frame.Position]channel.Stamp{}}}
}

// PowerFailure ends the archive and returns what is on its disk: what was confirmed, and the first of the writes that were not.
func (m *MemoryArchive) PowerFailure(unconfirmed int) *MemoryArchive {
	m.mu.Lock()
	m.failed = true
	for _, op := range m.queue[:min(unconfirmed, len(m.queue))] {
		if !op.writes {
			break
		}
		op.apply(&m.disk)
	}
	m.queue = nil
	defer m.mu.Unlock()
	next := NewMemoryArchive(m.latency)
	next.disk, next.Peer, next.Lies = m.disk, m.Peer, m.Lies
	return next
}

// SetFullAt says which other node has no room for more; "" is none.
func (m *MemoryArchive) SetFullAt(node string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fullAt = node
}

// Overdraft implements Archive.
func (m *MemoryArchive) Overdraft(string) int { return 0 }

// FullAt implements Archive.
func (m *MemoryArchive) FullAt(node string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return node == m.fullAt
}

// SetFull says whether there is no room for more.
func (m *MemoryArchive) SetFull(full bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.full = full
}

func (m *MemoryArchive) enqueue(op memoryOp) {
	if m.Lies && op.writes && op.done != nil {
		go op.done()
		op.done = nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed {
		return
	}
	m.queue = append(m.queue, op)
	if !m.writing {
		m.writing = true
		go m.write() // ends when nothing waits
	}
}

// write brings to disk what waits, all at once as a disk does.
func (m *MemoryArchive) write() {
	for {
		m.mu.Lock()
		n := len(m.queue)
		if m.writing = n > 0; !m.writing {
			m.mu.Unlock()
			return
		}
		m.mu.Unlock()
		if m.latency > 0 {
			time.Sleep(m.latency)
		}
		m.mu.Lock()
		if m.failed {
			m.mu.Unlock()
			return
		}
		ops := slices.Clone(m.queue[:n])
		m.mu.Unlock()
		for _, op := range ops {
			if op.read != nil {
				op.read()
			}
		}
		m.mu.Lock()
		if m.failed {
			m.mu.Unlock()
			return
		}
		m.queue = m.queue[n:]
		for _, op := range ops {
			op.apply(&m.disk)
		}
		m.mu.Unlock()
		for _, op := range ops {
			if op.done != nil {
				op.done()
			}
		}
	}
}

// Write implements Archive.
func (m *MemoryArchive) Write(c frame.Position, keep channel.Persist, list []channel.Stored, done func()) {
	m.enqueue(memoryOp{done: done, writes: true, apply: func(rows *memoryRows) {
		have := slices.Clone(rows.channels[c]) // others may read it
		for _, s := range list {
			if s.Sent {
				rows.sent[c] = serial.Max(rows.sent[c], s.At)
				continue
			}
			i, found := slices.BinarySearchFunc(have, s.At, compareStored)
			if s.Data == nil {
				if found {
					have = slices.Delete(have, i, i+1)
				}
				continue
			}
			if found {
				have[i] = s
			} else {
				have = slices.Insert(have, i, s)
			}
		}
		old, bytes := 0, int64(0)
		for i := range have {
			bytes += int64(len(have[i].Data))
		}
		for old < len(have) && (keep.Count > 0 && int64(len(have)-old) > keep.Count || keep.Bytes > 0 && bytes > keep.Bytes ||
			keep.Age > 0 && have[old].At.UnixMs() < time.Now().Add(-keep.Age).UnixMilli()) {
			bytes -= int64(len(have[old].Data))
			old++
		}
		if old > 0 {
			rows.trimmed[c] = have[old-1].At
		}
		rows.channels[c] = have[old:]
	}})
}

// Read implements Archive.
func (m *MemoryArchive) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	m.mu.Lock()
	list := slices.Clone(m.disk.channels[c])
	m.mu.Unlock()
	if r.Backwards {
		slices.Reverse(list)
	}
	for _, s := range list {
		if r.After.Less(s.At) && (r.Until.IsZero() || !r.Until.Less(s.At)) && !yield(s.At, s.Data) {
			return nil
		}
	}
	return nil
}

// Trimmed implements Archive.
func (m *MemoryArchive) Trimmed(c frame.Position) channel.Stamp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.trimmed[c]
}

// Sent implements Archive.
func (m *MemoryArchive) Sent(c frame.Position) channel.Stamp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.sent[c]
}

// Changes implements Archive.
func (m *MemoryArchive) Changes(c frame.Position, from, to channel.Stamp, yield func(of, at channel.Stamp, data []byte) bool) error {
	m.mu.Lock()
	list := slices.Clone(m.disk.channels[c])
	m.mu.Unlock()
	for _, target := range list {
		if target.At.Less(from) || to.Less(target.At) {
			continue
		}
		for _, s := range list {
			if slices.Contains(s.Of, target.At) && !yield(target.At, s.At, s.Data) {
				return nil
			}
		}
	}
	return nil
}

// Since implements Archive.
func (m *MemoryArchive) Since(layout uint64, part uint32) channel.Stamp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk.since[[2]uint64{layout, uint64(part)}]
}

// CompleteSince implements Archive.
func (m *MemoryArchive) CompleteSince(layout uint64, part uint32) channel.Stamp {
	if m.unverified.Load() {
		return channel.Stamp{}
	}
	return m.Since(layout, part)
}

// SetSince implements Archive.
func (m *MemoryArchive) SetSince(layout uint64, part uint32, since channel.Stamp, from []channel.Holders, done func()) {
	m.holders.Store(&from)
	theirs := make([]*memoryRows, len(from))
	read := func() {
		for i := range from {
			for _, node := range from[i].Nodes {
				if m.Peer != nil && m.Peer(node) != nil {
					theirs[i] = m.Peer(node).copied()
					break
				}
			}
		}
	}
	m.enqueue(memoryOp{done: done, read: read, apply: func(rows *memoryRows) {
		whole := channel.Stamp{}
		for i, h := range from {
			begun := channel.Stamp{}
			if theirs[i] != nil {
				begun = theirs[i].since[[2]uint64{h.Layout, uint64(h.Part)}]
			}
			if begun.IsZero() {
				whole = since
				continue
			}
			whole = serial.Max(whole, begun)
			rows.bringInLine(theirs[i], h, begun, since)
		}
		if whole.IsZero() || since.Less(whole) {
			whole = since
		}
		rows.since[[2]uint64{layout, uint64(part)}] = whole
	}})
}

// bringInLine takes over what others have up to a stamp. Behind begun they have everything, so what they lack was never acknowledged.
func (r *memoryRows) bringInLine(theirs *memoryRows, h channel.Holders, begun, until channel.Stamp) {
	names := maps.Clone(r.channels)
	maps.Copy(names, theirs.channels)
	for c := range names {
		if c.Hash < h.First || c.Hash > h.Last {
			continue
		}
		var list []channel.Stored
		for _, s := range theirs.channels[c] {
			if !until.Less(s.At) {
				list = append(list, s)
			}
		}
		for _, s := range r.channels[c] {
			if i, found := slices.BinarySearchFunc(list, s.At, compareStored); !found && (!begun.Less(s.At) || until.Less(s.At)) {
				list = slices.Insert(list, i, s)
			}
		}
		r.channels[c] = list
	}
}

// replicaChannel is what is on disk, and what waits to be written.
func (m *MemoryArchive) copied() *memoryRows {
	m.mu.Lock()
	defer m.mu.Unlock()
	rows := &memoryRows{maps.Clone(m.disk.channels), maps.Clone(m.disk.since), maps.Clone(m.disk.trimmed), maps.Clone(m.disk.sent)}
	for _, op := range m.queue {
		if op.writes {
			op.apply(rows)
		}
	}
	return rows
}

// Verify implements Archive. These disks are never stale.
func (m *MemoryArchive) Verify(uint64, uint32) {}

// Flush implements Archive.
func (m *MemoryArchive) Flush(done func()) {
	m.enqueue(memoryOp{done: done, apply: func(*memoryRows) {}})
}

// Refusal implements Archive.
func (m *MemoryArchive) Refusal(string) frame.Refusal {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.full {
		return frame.DiskFull
	}
	return frame.Accepted
}

// Forget deletes messages for good.
func (m *MemoryArchive) Forget(f *channel.Forgotten) {
	m.enqueue(memoryOp{writes: true, apply: func(rows *memoryRows) {
		for c, list := range rows.channels {
			if !f.In(c.App, c.Name) {
				continue
			}
			var left []channel.Stored
			for _, s := range list {
				if data, err := history.Rewrite(s.Data, *f); err == nil && data != nil {
					left = append(left, channel.Stored{At: s.At, Of: s.Of, Data: data})
				}
			}
			rows.channels[c] = left
		}
	}})
}

func compareStored(s channel.Stored, at channel.Stamp) int { return s.At.Compare(at) }
