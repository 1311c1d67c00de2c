package raftstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/sleep"
	"innkeeper/raftstore/internal/disk"
)

// compactDelay precedes each snapshot of EraseHistory. Followers receive the entries meanwhile, so they do not need that snapshot.
const compactDelay = time.Second

var errNotCompacted = errors.New("the partition log still has older entries or snapshots")

// EraseHistory removes everything from this node's files that precedes the last applied entry and is not part of the present state: entries,
// snapshots, and their remains in unused space. Calls must not overlap.
func (s *Store) EraseHistory(ctx context.Context) error {
	if err := compactBefore(ctx, s, s.View().Index); err != nil {
		return err
	}
	result := make(chan error, 1)
	if !s.future(func() { result <- s.disk.ClearUnused(s.ctx) }) {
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
	for range disk.SnapshotsKept {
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
