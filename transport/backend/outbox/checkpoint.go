// This file has the checkpoints. It also reads the marks that were stored at feature level 5.

package outbox

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"innkeeper/cluster/tables"
)

// CheckpointTable has a row for each partition with a checkpoint that is not empty.
const CheckpointTable = "outbox-checkpoints"

// CheckpointKey returns the key of a partition's row in CheckpointTable.
func CheckpointKey(app, outbox string, partition int) string {
	return fmt.Sprintf("%s %s %d", app, outbox, partition)
}

const (
	// checkpointLife removes the checkpoints of outboxes that no longer exist. The others are renewed.
	checkpointLife, checkpointRenewal = 7 * 24 * time.Hour, time.Hour
	checkpointTimeout                 = 2 * time.Second
)

// checkpoint is the work on a partition that its table does not show, by row ID.
//
// A node may read an outdated checkpoint, because its copy of the log can lag. It then repeats recent work, which the owners of channels
// recognize. The checkpoint covers what they cannot: repetitions after they have forgotten a message, and commands that publish nothing.
type checkpoint map[string]mark

// mark is the state of one row. It has either traits or, if it was stored at feature level 5, a fingerprint.
type mark struct {
	traits
	Fingerprint string `json:"f,omitempty"`
	Progress    string `json:"p,omitempty"` // of a Resumable; if it is empty, the row is done and only has to be deleted
	Discarded   bool   `json:"d,omitempty"`
}

// of returns the mark with the current identity of a row.
func (m mark) of(r *row) mark {
	m.traits, m.Fingerprint = r.traits(), ""
	return m
}

// appliesTo reports whether a row with the mark's ID is the one that was marked. Progress also needs the same command.
func (m mark) appliesTo(r *row) bool {
	if m.Fingerprint != "" {
		return m.Fingerprint == r.fingerprint()
	}
	now := r.traits()
	return m.sameRow(now) && (m.Progress == "" || m.Content == now.Content)
}

// checkpointCapacity bounds the marks of a partition, so that they fit into a row of the log, and those of an outbox into a few megabytes.
func checkpointCapacity(partitions int) int { return min(max(65_536/partitions, 64), 2000) }

// done returns the IDs of the rows that only have to be deleted, in random order.
func (c checkpoint) done() (ids []string) {
	for id, m := range c {
		if m.Progress == "" {
			ids = append(ids, id)
		}
	}
	return ids
}

func (c checkpoint) markDone(r *row) {
	c[r.id] = mark{Discarded: r.discarded}.of(r)
}

func (c checkpoint) recordProgress(r *row) {
	if r.done {
		delete(c, r.id)
	} else if command, ok := r.command.(Resumable); ok && command.Progress() != "" {
		c[r.id] = mark{Progress: command.Progress()}.of(r)
	}
}

func (c checkpoint) resume(r *row) {
	if m, marked := c[r.id]; marked && m.appliesTo(r) {
		if command, ok := r.command.(Resumable); ok {
			command.Resume(m.Progress)
		}
	}
}

// checkpointStore keeps the checkpoint of one partition in the partition log, or in memory while that is impossible.
type checkpointStore struct {
	host *Host
	key  string

	version uint64 // of the row that stored was decoded from
	stored  storedCheckpoint
	unsaved checkpoint
}

type storedCheckpoint struct {
	WrittenMs int64      `json:"written_ms"`
	Marks     checkpoint `json:"marks"`
}

// refresh reads the stored checkpoint, and reports whether it has changed.
func (s *checkpointStore) refresh() bool {
	row, _ := s.host.Log.Row(CheckpointTable, s.key)
	if row.Version == s.version {
		return false
	}
	s.version, s.stored = row.Version, storedCheckpoint{}
	if json.Unmarshal(row.Value, &s.stored) != nil {
		s.stored = storedCheckpoint{}
	}
	return true
}

// load returns a copy of the checkpoint.
func (s *checkpointStore) load() checkpoint {
	s.refresh()
	c := checkpoint{}
	maps.Copy(c, s.stored.Marks)
	maps.Copy(c, s.unsaved)
	return c
}

// save replaces the checkpoint. After an error, only this node knows it.
func (s *checkpointStore) save(ctx context.Context, c checkpoint) (err error) {
	now := s.host.Now()
	if s.unsaved = nil; maps.Equal(c, s.stored.Marks) && (len(c) == 0 || now.Sub(time.UnixMilli(s.stored.WrittenMs)) < checkpointRenewal) {
		return nil
	}
	s.unsaved = maps.Clone(c)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkpointTimeout) // A consumer that is stopping still saves its work.
	defer cancel()
	if len(c) == 0 {
		_, err = s.host.Log.Delete(ctx, CheckpointTable, s.key)
	} else {
		value, _ := json.Marshal(storedCheckpoint{now.UnixMilli(), c}) // cannot fail
		_, err = s.host.Log.Put(ctx, tables.Put{Table: CheckpointTable, Key: s.key, Value: value, ExpireMs: now.Add(checkpointLife).UnixMilli()})
	}
	if err == nil {
		s.unsaved = nil
	}
	return err
}
