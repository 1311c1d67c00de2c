package raftstore

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/wakeup"
)

// slowDisk writes no part of a snapshot before the Store is cut off.
type slowDisk struct {
	*MemDisk
	store *Store
	began wakeup.Signal
}

type slowSession struct {
	session
	disk *slowDisk
}

type slowSink struct {
	raft.SnapshotSink
	disk *slowDisk
}

func (d *slowDisk) start() (session, error) {
	s, err := d.MemDisk.start()
	return &slowSession{s, d}, err
}

func (s *slowSession) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, at uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.session.Create(version, index, term, configuration, at, trans)
	return &slowSink{sink, s.disk}, err
}

func (k *slowSink) Write(b []byte) (int, error) {
	k.disk.began.Raise()
	<-k.disk.store.stream.Done()
	return k.SnapshotSink.Write(b)
}

// A stop does not wait for a snapshot that takes long, and is no failure of the disk.
func TestStopDuringSnapshot(t *testing.T) {
	disk := &slowDisk{MemDisk: NewMemDisk(), began: wakeup.New()}
	s := openOne(t, disk, testPartitions)
	disk.store = s
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-disk.began
		cancel()
	}()
	if err := s.Snapshot(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("snapshot: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
