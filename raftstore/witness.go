package raftstore

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// keyWitness of the stable store holds the encoded witness.
var keyWitness = []byte("innkeeper.witness")

// witness remembers, for each server including this one, a committed index that the server has stored. Raft never removes a committed
// entry from the end of a log, so a server whose log ends before that index has lost data. It is safe for concurrent use.
type witness struct {
	log   *slog.Logger
	stats *counters

	mu       sync.Mutex
	indexes  map[string]uint64 // by node
	reported map[string]uint64 // by node: the index whose loss was logged last
}

// loadWitness decodes what encode returned. A damaged value is ignored, because it could accuse a healthy server.
func loadWitness(b []byte, log *slog.Logger, stats *counters) *witness {
	w := &witness{log: log, stats: stats, indexes: map[string]uint64{}, reported: map[string]uint64{}}
	body, ok := disk.CutChecksum(b)
	for d := (wire.Reader{Rest: body}); ok && len(d.Rest) > 0; {
		node := d.String(fsm.MaxStringBytes)
		w.indexes[node] = d.Uvarint()
	}
	return w
}

// encode drops the nodes that are not among servers, and serializes the rest.
func (w *witness) encode(servers []ServerInfo) (b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(w.indexes)) {
		if slices.ContainsFunc(servers, func(s ServerInfo) bool { return s.ID == node }) {
			b = binary.AppendUvarint(wire.AppendBytes(b, node), w.indexes[node])
		} else {
			delete(w.indexes, node)
			delete(w.reported, node)
		}
	}
	return disk.AppendChecksum(b)
}

func (w *witness) saw(node string, index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index > w.indexes[node] {
		w.indexes[node] = index
	}
}

func (w *witness) index(node string) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.indexes[node]
}

// reportLoss logs, once for each incident, that a follower has lost entries.
func (w *witness) reportLoss(node string, had, has uint64) {
	w.mu.Lock()
	first := w.reported[node] != had
	w.reported[node] = had
	w.mu.Unlock()
	if first {
		w.stats.stale.Add(1)
		w.log.Warn("stale Raft state detected on a follower; sending it the entries that it has lost", "peer", node, "last_index", has, "acknowledged_index", had)
	}
}

// committedLog refuses to replace entries that this node has applied. A leader asks for that only if it was elected by nodes that had
// lost them. The state machine cannot undo entries, so the node has to start again from the leader's state.
type committedLog struct {
	raft.LogStore
	applied func() uint64
	stop    func(*FatalError)
}

func (l committedLog) DeleteRange(lo, hi uint64) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	if applied := l.applied(); first > 0 && first < lo && lo <= applied { // compaction begins at first
		fatal := &FatalError{FatalCorrupt, fmt.Errorf("entries %d to %d were committed, but the leader has other ones: it was elected by nodes with stale Raft state", lo, applied)}
		l.stop(fatal)
		return fatal
	}
	return l.LogStore.DeleteRange(lo, hi)
}
