package raftstore

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/wakeup"
	"innkeeper/raftstore/internal/disk"
)

// slowDisk writes no part of a snapshot before the Store is cut off.
type slowDisk struct {
	*MemDisk
	store *Store
	began wakeup.Signal
}

type slowSession struct {
	disk.Session
	disk *slowDisk
}

type slowSink struct {
	raft.SnapshotSink
	disk *slowDisk
}

type slowStorage struct {
	disk.Disk
	slow *slowDisk
}

func (d *slowDisk) storage() disk.Disk { return slowStorage{d.memory, d} }

func (d slowStorage) Start() (disk.Session, error) {
	s, err := d.Disk.Start()
	return &slowSession{s, d.slow}, err
}

func (s *slowSession) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, at uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.Session.Create(version, index, term, configuration, at, trans)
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
