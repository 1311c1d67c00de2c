package raftstore

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"innkeeper/actor/std/sleep"
	"innkeeper/raftstore/internal/boltfile"
)

const (
	// compactDelay precedes each snapshot of EraseHistory. Followers receive the entries meanwhile, so they do not need that snapshot.
	compactDelay = time.Second
	// clearChunk is how many pages one transaction clears. Appends wait for it.
	clearChunk = 512
)

var errNotCompacted = errors.New("the partition log still has older entries or snapshots")

// EraseHistory removes everything from this node's files that precedes the last applied entry and is not part of the present state: entries,
// snapshots, and their remains in unused space. Calls must not overlap.
func (s *Store) EraseHistory(ctx context.Context) error {
	if err := compactBefore(ctx, s, s.View().Index); err != nil {
		return err
	}
	dir, ok := s.disk.session.(*dirSession)
	if !ok {
		return nil // a disk in memory has no unused space
	}
	result := make(chan error, 1)
	if !s.future(func() { result <- clearUnused(s, dir) }) {
		return ErrClosed
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// compactBefore makes Raft replace all snapshots, and delete the entries before an applied one.
func compactBefore(ctx context.Context, s *Store, index uint64) error {
	usual := s.raft.ReloadableConfig()
	defer s.raft.ReloadConfig(usual) // it is valid
	for range snapshotsKept {
		if !sleep.For(ctx, compactDelay) {
			return ctx.Err()
		}
		short := usual
		short.TrailingLogs = min(usual.TrailingLogs, max(s.raft.LastIndex(), index)-index+1)
		if err := s.raft.ReloadConfig(short); err != nil {
			return err
		}
		if err := s.Snapshot(ctx); err != nil {
			return err
		}
	}
	snapshots, err := s.disk.List()
	if err != nil {
		return err
	}
	first, err := s.disk.FirstIndex()
	if first != 0 && first < index || slices.ContainsFunc(snapshots, func(m *raft.SnapshotMeta) bool { return m.Index < index }) {
		return errNotCompacted
	}
	return err
}

func clearUnused(s *Store, dir *dirSession) error {
	file, err := os.OpenFile(dir.file(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	err = s.disk.write("clearing the journal", dir.clearJournal)
	for first, more := 0, true; more && err == nil; first += clearChunk {
		if s.ctx.Err() != nil {
			return ErrClosed
		}
		err = s.disk.write("clearing free pages", func() (err error) {
			more, err = dir.clearPages(file, first)
			return err
		})
	}
	return err
}

func (s *dirSession) clearJournal() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.journal.writer == nil {
		return nil
	}
	return s.journal.writer.ClearObsolete()
}

func (s *dirSession) clearPages(file *os.File, first int) (more bool, err error) {
	err = s.update(func(tx *bbolt.Tx) (err error) {
		s.reading.Lock()
		defer s.reading.Unlock()
		more, err = boltfile.ClearFreePages(tx, file, first, first+clearChunk)
		return err
	})
	return more, err
}
