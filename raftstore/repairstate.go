package raftstore

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/tick"
	"innkeeper/raftstore/internal/disk"
)

// repairStateInterval is how often the manifest and the witness are written, if they have changed.
const repairStateInterval = time.Second

// saveRepairState keeps the manifest and the witness on disk until the store stops.
func (s *Store) saveRepairState() {
	ticker := tick.Every(repairStateInterval)
	for {
		periodic := false
		select {
		case <-s.ctx.Done():
			return
		case <-s.membersChanged:
		case <-ticker.Next():
			periodic = true
		}
		cluster := s.View().ClusterID
		if cluster == "" || !s.votes.Current() { // a node that is catching up sees outdated configurations
			continue
		}
		s.saveIfChanged(disk.KeyManifest, disk.EncodeManifest(s.config.NodeID, cluster, int(s.config.Level), s.membership.Servers()))
		if periodic {
			s.saveWitness()
		}
	}
}

func (s *Store) saveWitness() {
	if servers := s.membership.Servers(); len(servers) > 1 {
		s.saveIfChanged(keyWitness, s.witness.Encode(servers))
	}
}

func (s *Store) saveIfChanged(key, value []byte) {
	if saved, err := s.disk.Get(key); err != nil || !bytes.Equal(saved, value) {
		_ = s.disk.Set(key, value) // a failure stops the store
	}
}

// renewingSnapshots has a leader take a new snapshot when it cannot read the one that a follower needs. Raft would retry the damaged one
// until the next regular snapshot, which may be hours away.
type renewingSnapshots struct {
	raft.SnapshotStore
	store    *Store
	renewing atomic.Bool
}

func (r *renewingSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, data, err := r.SnapshotStore.Open(id)
	if s := r.store; err != nil && !disk.IsShortage(err) && s.started.Load() && !r.renewing.Swap(true) {
		s.log.Warn("snapshot of the partition log cannot be read; writing a new one", "snapshot", id, "error", err)
		s.spawnLoop(func() {
			defer r.renewing.Store(false)
			_ = s.Snapshot(s.ctx) // after a failure, the next Open tries again
		})
	}
	return meta, data, err
}
