package stored

import (
	"slices"
	"strings"

	"innkeeper/archive"
	"innkeeper/archive/remote"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

var _ channel.Archive = (*Messages)(nil)

// The terms of channels and those of the archive.

func channelOf(c frame.Position) archive.Channel {
	return archive.Channel{Hash: c.Hash, App: c.App, Name: c.Name}
}

func serialOf(p channel.Stamp) archive.Serial {
	ms, n := p.Parts()
	return archive.Serial{Ms: ms, N: n}
}

func stampOf(s archive.Serial) channel.Stamp { return channel.StampOf(s.Ms, s.N) }

func entryOf(one channel.Stored) archive.Entry {
	e := archive.Entry{At: serialOf(one.At), Data: one.Data, Aside: frame.IsPresence(one.Data), Sent: one.Sent}
	for _, of := range one.Of {
		e.Of = append(e.Of, serialOf(of))
	}
	return e
}

func kindOf(data []byte) archive.Kind {
	switch {
	case frame.IsPresence(data):
		return archive.Aside
	case frame.IsChange(data):
		return archive.Change
	}
	return archive.Message
}

// entryAt is a publish that was read from an archive, for another one.
func entryAt(at archive.Serial, data []byte) (archive.Entry, error) {
	one, err := channel.Restore(data)
	e := entryOf(one)
	e.At, e.Data = at, data
	return e, err
}

// keepOf are the bounds of a channel. Usage is summed by namespace.
func keepOf(name string, keep channel.Persist) archive.Keep {
	namespace, _, _ := strings.Cut(name, ":")
	return archive.Keep{Age: keep.Age, Count: keep.Count, Bytes: keep.Bytes, Last: keep.Last, Group: namespace}
}

// answer calls done when a write is on disk.
func (m *Messages) answer(done func()) func(error) {
	return func(err error) {
		if m.check(err) && done != nil {
			done()
		}
	}
}

// Write implements channel.Archive.
func (m *Messages) Write(c frame.Position, keep channel.Persist, list []channel.Stored, done func()) {
	s := m.store.Load()
	if s == nil {
		return // Prepare was called before the channel had such settings, and failed
	}
	entries := make([]archive.Entry, len(list))
	for i, one := range list {
		entries[i] = entryOf(one)
	}
	m.check(s.Write(channelOf(c), keepOf(c.Name, keep), m.replaceRetried(channelOf(c), entries), m.answer(done)))
}

// readSpans reads from this node's disk, and from another node what has not been fetched yet.
func (m *Messages) readSpans(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	s := m.store.Load()
	if s == nil {
		return nil
	}
	all := archive.Range{After: serialOf(r.After), Until: serialOf(r.Until), Backwards: r.Backwards}
	spans := m.spans(c.Hash, all.After)
	if !r.Backwards {
		slices.Reverse(spans)
	}
	for _, span := range spans {
		part, ok := span.within(all)
		if !ok {
			continue
		}
		if span.source != nil {
			if err := span.source.located(); err != nil {
				return err
			}
		}
		more := true
		err := m.at(s, span.source).Read(channelOf(c), part, func(at archive.Serial, data []byte) bool {
			more = yield(stampOf(at), data)
			return more
		})
		if span.source == nil {
			m.check(err)
		}
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// Trimmed implements channel.Archive.
func (m *Messages) Trimmed(c frame.Position) channel.Stamp { return stampOf(m.usage(c).Trimmed) }

// Sent implements channel.Archive.
func (m *Messages) Sent(c frame.Position) channel.Stamp { return stampOf(m.usage(c).Sent) }

func (m *Messages) usage(c frame.Position) archive.Usage {
	s := m.store.Load()
	if s == nil {
		return archive.Usage{}
	}
	u, err := s.Usage(channelOf(c))
	m.check(err)
	return u
}

// readChanges is readSpans for the changes of messages.
func (m *Messages) readChanges(c frame.Position, from, to channel.Stamp, yield func(of, at channel.Stamp, data []byte) bool) error {
	s := m.store.Load()
	if s == nil {
		return nil
	}
	more := true
	read := func(source remote.Source) error {
		return source.Changes(channelOf(c), serialOf(from), serialOf(to), func(of, at archive.Serial, data []byte) bool {
			more = yield(stampOf(of), stampOf(at), data)
			return more
		})
	}
	for _, span := range m.spans(c.Hash, serialOf(from)) {
		if span.source == nil {
			continue
		}
		if err := span.source.located(); err != nil {
			return err
		}
		if err := read(m.at(s, span.source)); err != nil || !more {
			return err
		}
	}
	err := read(s)
	m.check(err)
	return err
}

// spans says where the past of a channel is behind a serial, the latest first.
func (m *Messages) spans(hash uint64, after archive.Serial) []span {
	table := m.Cluster.Table()
	if len(table.Slots) == 0 {
		return []span{{}}
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.parts[place{table.Began, ring.Partition(hash, len(table.Slots))}].spans(hash, after)
}

// at is where a span is read.
func (m *Messages) at(here *archive.Store, s *source) remote.Source {
	if s == nil {
		return here
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.archiveOf(s.node)
}

// Since implements channel.Archive.
func (m *Messages) Since(layout uint64, part uint32) channel.Stamp {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if p := m.parts[place{layout, part}]; p != nil {
		return stampOf(p.readable())
	}
	return channel.Stamp{}
}

// SetSince implements channel.Archive.
func (m *Messages) SetSince(layout uint64, number uint32, since channel.Stamp, from []channel.Holders, done func()) {
	at := place{layout, number}
	m.mu.Lock()
	s := m.store.Load() // readMarks writes down what came before
	if s == nil && m.Known() {
		from = nil // no node keeps anything yet
	}
	removed, wasRemoved := m.removed[at] // a surplus copy may have been removed while the replica was being sent
	p := m.parts[at].next(later(serialOf(since), removed), from)
	delete(m.removed, at)
	v := &verification{merging: len(p.lacks) == 0}
	m.parts[at], m.verifications[at] = p, v
	m.mu.Unlock()
	if s == nil {
		if done != nil {
			go done()
		}
		return
	}
	m.check(s.SetMark(at.mark(), p.encode(), m.answer(done)))
	m.running.Go(func() {
		if !wasRemoved || s.Sync(m.life) == nil { // the fetch must not see what is about to be removed
			m.catchUp(s, at, p, v)
		}
	})
}

// Flush implements channel.Archive.
func (m *Messages) Flush(done func()) {
	if s := m.store.Load(); s != nil {
		m.check(s.SetMark("flushed", nil, m.answer(done))) // there is none: it only has its turn
	} else {
		go done()
	}
}
