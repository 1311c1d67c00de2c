// Package replicas keeps a table of the partition log: which replicas of each partition's messages are in sync.
package replicas

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
)

// Name is that of the table.
const Name = "replicas"

const (
	// writesMax is how many of its rows a node writes at the same time. Raft puts what comes together into one write to disk.
	writesMax = 64
	// retry is the pause after a write that found no leader for as long as the log tries by itself.
	retry = 100 * time.Millisecond
)

// Table is that table as channels see it: channel.Records.
type Table struct {
	log        tables.Log
	partitions func() ring.Table

	life    context.Context
	end     context.CancelFunc
	room    chan struct{}
	writing sync.WaitGroup // at most one for each partition that is owned here

	mu     sync.Mutex
	closed bool
}

// New makes a Table. partitions is their placement, as applied here.
func New(log tables.Log, partitions func() ring.Table) *Table {
	t := &Table{log: log, partitions: partitions, room: make(chan struct{}, writesMax)}
	t.life, t.end = context.WithCancel(context.Background())
	return t
}

// Close ends all writes and waits for them.
func (t *Table) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.end()
	t.writing.Wait()
}

// keyOf names a partition of a layout: rows of the layout before are still read when another begins.
func keyOf(layout uint64, part uint32) string {
	return strconv.FormatUint(layout, 10) + "/" + strconv.FormatUint(uint64(part), 10)
}

func layoutOf(row tables.Row) uint64 {
	layout, _, _ := strings.Cut(row.Key, "/")
	n, _ := strconv.ParseUint(layout, 10, 64)
	return n
}

func (t *Table) record(layout uint64, part uint32) replication.Record {
	row, _ := t.log.Row(Name, keyOf(layout, part))
	r, _ := replication.DecodeRecord(row.Value)
	return r
}

// Record implements channel.Records. The table of partitions is read first: a row that was written under an earlier epoch is here
// then.
func (t *Table) Record(layout uint64, part uint32) (replication.Record, uint64) {
	epoch := t.epoch(layout, part)
	return t.record(layout, part), epoch
}

// epoch is the one that the log names for a partition; 0 when it has another layout by now.
func (t *Table) epoch(layout uint64, part uint32) uint64 {
	now := t.partitions()
	if now.Began != layout || int(part) >= len(now.Slots) {
		return 0
	}
	return now.Slots[part].Epoch
}

// Holders names those of some members that have all messages of a partition. After a stop of the whole cluster these are the ones whose
// disks do.
func (t *Table) Holders(part uint32, members []tables.Member) (nodes []string) {
	r := t.record(t.partitions().Began, part)
	var restarted []string
	for _, x := range members {
		if _, ok := r.Find(frame.GatewayID{Node: x.Node, Boot: x.Boot}); ok {
			nodes = append(nodes, x.Node)
		} else if slices.ContainsFunc(r.InSync, func(s replication.Replica) bool { return s.Node == x.Node }) {
			restarted = append(restarted, x.Node)
		}
	}
	if len(nodes) == 0 {
		return restarted
	}
	return nodes
}

// Restored is a row of a backup as the only node of the new cluster has it; nil when it cannot be read. What there is of the partition's
// messages is on that node, and the nodes of the old cluster are not asked for them.
func Restored(node string, row []byte) []byte {
	r, ok := replication.DecodeRecord(row)
	if !ok {
		return nil
	}
	r.InSync = []replication.Replica{{GatewayID: frame.GatewayID{Node: node, Boot: "restored"}}} // a boot that is over
	r.Former, r.RepartitionedAt = nil, ""
	return r.Append(nil)
}

// Commit implements channel.Records.
func (t *Table) Commit(layout uint64, part uint32, r replication.Record, done func(inForce bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	t.writing.Go(func() {
		select {
		case t.room <- struct{}{}:
		case <-t.life.Done():
			return
		}
		inForce := t.write(layout, part, r)
		<-t.room
		done(inForce)
		if inForce && part == 0 && layout > 0 {
			t.prune() // hundreds of commits, for which the partition does not wait
		}
	})
}

// write says whether the row was applied here while its epoch was in force. Only the partition's owner writes it, one after the other;
// a former owner may, too, whose write then does not count for it, and is written over.
func (t *Table) write(layout uint64, part uint32, r replication.Record) bool {
	put := tables.Put{Table: Name, Key: keyOf(layout, part), Value: r.Append(nil)}
	for {
		// In this order: a record that a later term has written is not written over by one that did not know of that term.
		row, _ := t.log.Row(put.Table, put.Key)
		if t.epoch(layout, part) != r.Epoch {
			return false
		}
		_, err := t.log.Swap(t.life, put, row.Version, false)
		switch {
		case err == nil:
			return t.epoch(layout, part) == r.Epoch
		case errors.Is(err, tables.ErrExists):
			continue
		}
		select {
		case <-t.life.Done():
			return false
		case <-time.After(retry):
		}
	}
}

// prune removes the rows of layouts that are older than the one before: nobody has their messages.
func (t *Table) prune() {
	rows, _ := t.log.Rows(Name)
	var newest, before uint64
	for _, r := range rows {
		if n := layoutOf(r); n > newest {
			newest, before = n, newest
		} else if n < newest {
			before = max(before, n)
		}
	}
	for _, r := range rows {
		if layoutOf(r) < before && t.life.Err() == nil {
			if _, err := t.log.Delete(t.life, Name, r.Key); err != nil {
				return // the next layout's rows find it
			}
		}
	}
}
