package recovery

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/raftstore"
	"innkeeper/transport/egress"
)

// CopyRows returns the rows that make a restored cluster a copy. The original's backup schedule does not apply to it.
func CopyRows() []raftstore.Put {
	return []raftstore.Put{{Table: Table, Key: keyCopy, Value: []byte{1}}, {Table: Table, Key: keySchedule, Value: []byte("{}")}}
}

// MarksCopy reports whether the rows of Table are those of a copy.
func MarksCopy(rows []raftstore.Row) bool {
	return slices.ContainsFunc(rows, func(row raftstore.Row) bool { return row.Key == keyCopy })
}

// joinPoll is how often a waiting connection checks whether the node has received the partition log.
const joinPoll = 20 * time.Millisecond

// CopyDetector finds out whether a node belongs to a copy. The zero value is ready to use, and is safe for concurrent use.
//
// The mark is in the snapshot with which the log of a copy begins, and never changes. A node that has any part of a log therefore knows
// the answer without a quorum. Other nodes, including gateway nodes, learn it when they join.
type CopyDetector struct {
	mu            sync.Mutex
	store         *raftstore.Store // until the answer is known
	known, isCopy bool
}

// Bind supplies the store of a boot, which must not be connected to other nodes yet.
func (d *CopyDetector) Bind(store *raftstore.Store) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.known {
		return
	}
	d.store = store
	if store.Stats().LastIndex > 0 {
		d.decide()
	}
}

func (d *CopyDetector) decide() {
	_, d.isCopy = d.store.Tables().Row(Table, keyCopy)
	d.known, d.store = true, nil
}

func (d *CopyDetector) answer() (isCopy, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.store != nil && d.store.View().ClusterID != "" {
		d.decide()
	}
	return d.isCopy, d.known
}

// IsCopy implements egress.Config.IsCopy.
func (d *CopyDetector) IsCopy(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, egress.ConnectTimeout)
	defer cancel()
	for {
		if isCopy, known := d.answer(); known {
			return isCopy, nil
		}
		if !sleep.For(ctx, joinPoll) {
			return false, errors.New("this node opens no outgoing connections until it has joined a cluster; for the reason, run: innkeeper health")
		}
	}
}
