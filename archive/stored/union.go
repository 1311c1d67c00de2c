package stored

import (
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/remote"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// Until a partition is verified, a read returns the union of this disk and the live members that have not been merged yet. A stale owner
// therefore serves complete history, and recognizes retried publishes, without waiting for the merge.

// Read implements channel.Archive.
func (m *Messages) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	all := archive.Range{After: serialOf(r.After), Until: serialOf(r.Until), Backwards: r.Backwards}
	return m.readUnion(channelOf(c), r.Backwards,
		func(yield func(row) bool) error {
			return m.readSpans(c, r, func(at channel.Stamp, data []byte) bool { return yield(row{at: serialOf(at), data: data}) })
		},
		func(peer remote.Source, yield func(row) bool) error {
			return peer.Read(channelOf(c), all, func(at archive.Serial, data []byte) bool { return yield(row{at: at, data: data}) })
		},
		func(r row) bool { return yield(stampOf(r.at), r.data) })
}

// Changes implements channel.Archive.
func (m *Messages) Changes(c frame.Position, from, to channel.Stamp, yield func(of, at channel.Stamp, data []byte) bool) error {
	return m.readUnion(channelOf(c), false,
		func(yield func(row) bool) error {
			return m.readChanges(c, from, to, func(of, at channel.Stamp, data []byte) bool { return yield(row{serialOf(of), serialOf(at), data}) })
		},
		func(peer remote.Source, yield func(row) bool) error {
			return peer.Changes(channelOf(c), serialOf(from), serialOf(to), func(of, at archive.Serial, data []byte) bool { return yield(row{of, at, data}) })
		},
		func(r row) bool { return yield(stampOf(r.of), stampOf(r.at), r.data) })
}

// row is one result of a read. of is zero unless changes are read.
type row struct {
	of, at archive.Serial
	data   []byte
}

func (r row) less(o row) bool { return r.of.Less(o.of) || r.of == o.of && r.at.Less(o.at) }

// scan yields rows in order.
type scan func(yield func(row) bool) error

// readUnion runs a read on this node and on the unmerged members, and yields each row once.
func (m *Messages) readUnion(c archive.Channel, backwards bool, local scan, onPeer func(remote.Source, func(row) bool) error, yield func(row) bool) (err error) {
	s, peers := m.store.Load(), m.readPeers(c.Hash)
	if s == nil {
		return nil
	}
	guard, err := m.guardRead(s, c)
	if err != nil {
		return err
	}
	defer func() { err = guard.check(err) }()
	if peers = guard.withSources(peers); len(peers) == 0 {
		if err := local(yield); err != nil || len(m.readPeers(c.Hash)) == 0 {
			return err
		}
		// The source of the older messages was located during the read and is unverified, so the caller must read again.
		now := make(chan struct{})
		close(now)
		return &channel.UnlocatedError{Nodes: m.readPeers(c.Hash), Known: now}
	}
	scans := []scan{local}
	for _, node := range peers {
		scans = append(scans, func(yield func(row) bool) error {
			began := time.Now()
			if err := onPeer(m.archiveOf(node), yield); err != nil && !hasNoStore(err) && !guard.tolerates(node, err) {
				m.outages.note(node, began)
				return fmt.Errorf("reading stored messages on node %s: %w", node, err)
			}
			m.outages.clear(node)
			return nil
		})
	}
	importer := m.newImporter(s)
	return mergeScans(scans, backwards, func(r row, isLocal bool) (bool, error) {
		if !isLocal {
			e, err := importer.entry(c, r.at, r.data)
			if r.data = e.Data; err != nil || e.Data == nil {
				return true, err
			}
		}
		return yield(r), nil
	})
}

// readPeers lists the members that a read of a channel must include.
func (m *Messages) readPeers(hash uint64) []string {
	table := m.Cluster.Table()
	if len(table.Slots) == 0 {
		return nil
	}
	m.mu.RLock()
	nodes := m.unmerged(place{table.Began, ring.Partition(hash, len(table.Slots))})
	m.mu.RUnlock()
	return slices.DeleteFunc(nodes, func(node string) bool { return !m.Cluster.IsLive(node) || m.outages.prolonged(node) })
}

// mergeScans is a k-way merge. A row that several scans have is taken from the first of them; first reports whether that is scans[0].
func mergeScans(scans []scan, backwards bool, yield func(r row, first bool) (more bool, err error)) error {
	type cursor struct {
		row   row
		valid bool
		next  func() (row, bool)
		err   error
	}
	cursors := make([]cursor, len(scans))
	for i, run := range scans {
		c := &cursors[i]
		next, stop := iter.Pull(func(yield func(row) bool) { c.err = run(yield) })
		defer stop()
		c.next = next
		if c.row, c.valid = next(); c.err != nil {
			return c.err
		}
	}
	for {
		best := -1
		for i := range cursors {
			c := &cursors[i]
			if c.valid && (best < 0 || !backwards && c.row.less(cursors[best].row) || backwards && cursors[best].row.less(c.row)) {
				best = i
			}
		}
		if best < 0 {
			return nil
		}
		r := cursors[best].row
		if more, err := yield(r, best == 0); !more || err != nil {
			return err
		}
		for i := range cursors {
			if c := &cursors[i]; c.valid && c.row.of == r.of && c.row.at == r.at {
				if c.row, c.valid = c.next(); c.err != nil {
					return c.err
				}
			}
		}
	}
}

// outageGrace is how long reads fail because a live member does not answer. After that they treat the member as stopped, until a merge
// reaches it again.
const outageGrace = 2 * time.Second

// outages records since when reads on other members have been failing.
type outages struct {
	since sync.Map // node → time.Time
}

func (o *outages) note(node string, at time.Time) { o.since.LoadOrStore(node, at) }

func (o *outages) clear(node string) { o.since.Delete(node) }

func (o *outages) prolonged(node string) bool {
	since, failing := o.since.Load(node)
	return failing && time.Since(since.(time.Time)) >= outageGrace
}
