package stored

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/tables"
)

// The partition log is on the same disk, and must go on: messages leave the last part of it free, and say so before.
const (
	roomWarned  = 7  // a seventh is left
	roomFetched = 10 // a tenth is: messages of other nodes leave the rest to new ones
	roomLeft    = 20 // a twentieth is
	roomEvery   = time.Second
)

// share is one of so many parts of a disk. What the log needs does not grow with the disk: of a larger one it is a part of 100 GB.
func share(total, parts uint64) uint64 { return min(total, 100e9) / parts }

// tableFull has a row for each node whose disk takes no more messages, by the node's id. Owners refuse messages that such a replica would have
// to store. A row expires after fullFor unless the node writes it again.
const (
	tableFull = "full-disks"
	fullFor   = 30 * time.Second
)

// queueBytes is how much may wait for the disk before new publishes are refused.
const queueBytes = 64 << 20

// room says for whom there is none.
type room struct {
	none  atomic.Bool                     // the disk is almost full
	apps  atomic.Pointer[map[string]bool] // that have as much on disk as they may
	nodes atomic.Pointer[map[string]bool] // whose disks are almost full

	free, total atomic.Uint64 // bytes, as last measured
}

// Health describes the disk as the message store sees it.
type Health struct {
	Stalled     time.Duration // age of the commit in progress
	Queued      int64         // bytes that wait to be written
	Free, Total uint64        // bytes, measured once per second; Total is 0 before the first measurement
	Full        bool          // the free space is below the reserve, or a write is waiting for space
	Low         bool          // the free space is too small for fetching messages from other nodes
}

// Health never accesses the disk. It returns the zero value while no namespace stores messages.
func (m *Messages) Health() Health {
	s := m.store.Load()
	if s == nil {
		return Health{}
	}
	h := Health{Stalled: s.Stalled(), Queued: s.Waiting(), Free: m.room.free.Load(), Total: m.room.total.Load(), Full: m.room.none.Load() || s.OutOfSpace()}
	h.Low = h.Free < share(h.Total, roomFetched)
	return h
}

// Full reports whether new publishes of an app are refused.
func (m *Messages) Full(app string) bool { return m.Refusal(app) != frame.Accepted }

// Refusal implements channel.Archive.
func (m *Messages) Refusal(app string) frame.Refusal {
	switch s, apps := m.store.Load(), m.room.apps.Load(); {
	case m.room.none.Load():
		return frame.DiskFull
	case apps != nil && (*apps)[app]:
		return frame.StorageLimit
	case s == nil || s.Waiting() > queueBytes:
		return frame.DiskBehind
	}
	return frame.Accepted
}

// FullAt implements channel.Archive.
func (m *Messages) FullAt(node string) bool {
	nodes := m.room.nodes.Load()
	return nodes != nil && (*nodes)[node]
}

// watchRoom refuses new messages while there is no room for them.
func (m *Messages) watchRoom(s *archive.Store) {
	var told time.Time // the other nodes, that this disk is full
	for warned := false; ; {
		warned = m.watchDisk(s, warned)
		m.watchApps(s)
		m.watchNodes()
		if m.room.none.Load() && time.Since(told) >= fullFor/3 && m.tellFull() == nil {
			told = time.Now()
		}
		if !m.room.none.Load() && m.FullAt(m.Node) {
			told = time.Time{}
			m.retractFull()
		}
		if !m.pause(roomEvery) {
			return
		}
	}
}

// watchDisk looks how much is left of the disk. It says whether that is little, and once that it has become so.
func (m *Messages) watchDisk(s *archive.Store, warned bool) bool {
	free, total, err := m.free(s)
	if err != nil || total == 0 {
		return warned
	}
	s.ReleaseBallast(free)
	m.room.free.Store(free)
	m.room.total.Store(total)
	full, little := free < share(total, roomLeft), free < share(total, roomWarned)
	switch was := m.room.none.Swap(full); {
	case full && !was:
		m.Logger.Error("the disk is almost full: messages of namespaces with persist are refused; make room, or keep them for a shorter time", "dir", m.Dir, "free_bytes", free)
	case was && !full:
		m.Logger.Info("the disk has room for messages again", "dir", m.Dir, "free_bytes", free)
	case little && !warned:
		m.Logger.Warn("the disk with stored messages fills up; they are refused when a twentieth of it is left, or 5 GB", "dir", m.Dir, "free_bytes", free)
	}
	return little
}

// tellFull has the owners of partitions that this node replicates refuse messages for a while.
func (m *Messages) tellFull() error {
	now := m.Clock.Now()
	ctx, cancel := context.WithTimeout(m.life, roomEvery)
	defer cancel()
	_, err := m.Log.Put(ctx, tables.Put{Table: tableFull, Key: m.Node, Value: []byte(now.UTC().Format(time.RFC3339)), ExpireMs: now.Add(fullFor).UnixMilli()})
	return err
}

// retractFull lets the owners accept messages again. If it fails, the row stays and the next round tries again.
func (m *Messages) retractFull() {
	ctx, cancel := context.WithTimeout(m.life, roomEvery)
	defer cancel()
	_, _ = m.Log.Delete(ctx, tableFull, m.Node)
}

// watchNodes looks whose disks are full.
func (m *Messages) watchNodes() {
	rows, _ := m.Log.Rows(tableFull)
	full := make(map[string]bool, len(rows))
	for _, row := range rows {
		if full[row.Key] = true; row.Key != m.Node && !m.FullAt(row.Key) {
			m.Logger.Warn("the disk of another node is almost full: messages of namespaces with persist are refused on channels that it replicates; make room there", "replica", row.Key)
		}
	}
	m.room.nodes.Store(&full)
}

// awaitRoom has a fetch pause while the disk has little room, so that new messages get the rest. The error says that the fetch is over.
func (m *Messages) awaitRoom(s *archive.Store, at place, p *part, from *source) error {
	least := uint64(roomFetched)
	for {
		free, total, err := m.free(s)
		if err != nil || free >= share(total, least) {
			break
		}
		short := fmt.Errorf("%d of %d bytes are free on the disk of %s: make room, or keep messages for a shorter time", free, total, m.Dir)
		if least == roomFetched {
			least = roomWarned // so that it does not stop again at once
			m.setError(from, short)
			m.Logger.Warn("the disk has little room: messages of a partition are fetched from other nodes when a seventh of it is free, or 14 GB", "partition", at.part, "err", short)
		}
		if !m.pause(roomEvery) || !m.isCurrent(at, p) {
			return short
		}
	}
	if least == roomWarned {
		m.setError(from, nil)
		m.Logger.Info("the disk has room again: messages of a partition are fetched", "partition", at.part)
	}
	return nil
}

// Bounds has all channels keep what Config.Persist says now, if the bounds of a namespace have changed. Messages beyond lower bounds make
// room at once. Those of channels that keep nothing on disk any more stay as long as the settings before said.
func (m *Messages) Bounds(bounds map[string]channel.Persist) {
	m.bounds.Store(&bounds)
	notify(m.changed)
}

// followBounds does what Bounds asks for. It leaves room in the queue for publishes.
func (m *Messages) followBounds(s *archive.Store) {
	for applied := (*map[string]channel.Persist)(nil); ; {
		select {
		case <-m.changed:
		case <-m.life.Done():
			return
		}
		bounds := m.bounds.Load()
		if applied != nil && maps.Equal(*applied, *bounds) {
			continue
		}
		applied = bounds
		for d := s.Damage(); d != nil && d.Salvaging; d = s.Damage() { // salvaged channels return with their previous bounds
			if !m.pause(fetchAgain) {
				return
			}
		}
		m.check(s.Regroup(m.life, func(c archive.Channel) (archive.Keep, bool) {
			for s.Waiting() > queueBytes/4 && m.pause(10*time.Millisecond) {
			}
			keep := m.Persist(c.App, c.Name)
			return keepOf(c.Name, keep), keep != (channel.Persist{})
		}))
		if m.bounds.Load() != bounds {
			applied = nil // some channels may have got those that came meanwhile
		}
	}
}

// watchApps looks which apps have as much on disk as they may.
func (m *Messages) watchApps(s *archive.Store) {
	limit := m.AppBytes()
	if limit == 0 {
		m.room.apps.Store(nil)
		return
	}
	bytes, full := map[string]int64{}, map[string]bool{}
	for _, sum := range s.Sums() {
		bytes[sum.App] += sum.Bytes
	}
	was := m.room.apps.Load()
	for app, n := range bytes {
		if n < limit {
			continue
		}
		if full[app] = true; was == nil || !(*was)[app] {
			m.Logger.Warn("stored messages of an app reached channels.persist_app_bytes: new ones are refused; delete some, keep them for a shorter time, or raise the limit",
				"app", app, "bytes", n, "limit", limit)
		}
	}
	m.room.apps.Store(&full)
}
