package votes

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// Witness remembers, for each server including this one, a committed index that the server has stored. Raft never removes a committed
// entry from the end of a log, so a server whose log ends before that index has lost data. It is safe for concurrent use.
type Witness struct {
	log    *slog.Logger
	losses atomic.Uint64

	mu       sync.Mutex
	indexes  map[string]uint64 // by node
	reported map[string]uint64 // by node: the index whose loss was logged last
}

// LoadWitness decodes what Encode returned. A damaged value is ignored, because it could accuse a healthy server.
func LoadWitness(b []byte, log *slog.Logger) *Witness {
	w := &Witness{log: log, indexes: map[string]uint64{}, reported: map[string]uint64{}}
	body, ok := disk.CutChecksum(b)
	for d := (wire.Reader{Rest: body}); ok && len(d.Rest) > 0; {
		node := d.String(fsm.MaxStringBytes)
		w.indexes[node] = d.Uvarint()
	}
	return w
}

// Encode drops the nodes that are not among servers, and serializes the rest.
func (w *Witness) Encode(servers []fsm.ServerInfo) (b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(w.indexes)) {
		if slices.ContainsFunc(servers, func(s fsm.ServerInfo) bool { return s.ID == node }) {
			b = binary.AppendUvarint(wire.AppendBytes(b, node), w.indexes[node])
		} else {
			delete(w.indexes, node)
			delete(w.reported, node)
		}
	}
	return disk.AppendChecksum(b)
}

// Saw records that a node has stored a committed index.
func (w *Witness) Saw(node string, index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index > w.indexes[node] {
		w.indexes[node] = index
	}
}

// Index returns the highest committed index that a node is known to have stored.
func (w *Witness) Index(node string) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.indexes[node]
}

// Losses counts the times that this node, or a follower while this node led, was found to have lost committed entries.
func (w *Witness) Losses() uint64 { return w.losses.Load() }

// reportLoss logs, once for each incident, that a follower has lost entries.
func (w *Witness) reportLoss(node string, had, has uint64) {
	w.mu.Lock()
	first := w.reported[node] != had
	w.reported[node] = had
	w.mu.Unlock()
	if first {
		w.losses.Add(1)
		w.log.Warn("stale Raft state detected on a follower; sending it the entries that it has lost", "peer", node, "last_index", has, "acknowledged_index", had)
	}
}

// committedLog refuses to replace entries that this node has applied. A leader asks for that only if it was elected by nodes that had
// lost them. The state machine cannot undo entries, so the node has to start again from the leader's state.
type committedLog struct {
	raft.LogStore
	applied func() uint64
	stop    func(error)
}

// ProtectLog wraps the log of the node self. It calls stop instead of replacing entries that the node has applied.
func (w *Witness) ProtectLog(log raft.LogStore, self string, stop func(error)) raft.LogStore {
	return committedLog{log, func() uint64 { return w.Index(self) }, stop}
}

func (l committedLog) DeleteRange(lo, hi uint64) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	if applied := l.applied(); first > 0 && first < lo && lo <= applied { // compaction begins at first
		fatal := fmt.Errorf("entries %d to %d were committed, but the leader has other ones: it was elected by nodes with stale Raft state", lo, applied)
		l.stop(fatal)
		return fatal
	}
	return l.LogStore.DeleteRange(lo, hi)
}
