package disk

import (
	"cmp"
	"errors"

	"github.com/hashicorp/raft"
)

// Disk stores a node's Raft state, in a data directory (OpenDir) or in memory (NewMemory). It has at most one Session at a time.
type Disk interface {
	NodeID() string
	ClusterID() string // "" while the node belongs to no cluster
	Close() error      // does nothing during a session, which releases the disk when it ends

	// Start begins a session. It fails while another one lasts.
	Start() (Session, error)
	// Discard replaces the Raft state with an empty log, between sessions. It returns false if the manifest does not allow that.
	Discard(cause string) (done bool, err error)
}

// Session is a disk in use by one Store. Writes are synced when they return. Methods may be called from any goroutine.
type Session interface {
	raft.LogStore    // entries are contiguous; one that follows a gap replaces all earlier ones
	raft.StableStore // absent keys are nil and 0
	raft.SnapshotStore
	// File names what errors are about.
	File() string
	// Fsyncs counts the syncs.
	Fsyncs() uint64
	// Kill makes every later write fail and lets blocked ones return; reads continue until Close.
	Kill()
	// Close ends the session. No other call may be running or follow.
	Close() error
}

var errKilled = errors.New("disk was cut off")

// SnapshotsKept is how many snapshots a disk keeps: the newest, and the one before. A node whose newest one is damaged can seldom fall back
// to the other: the log has only Config.TrailingEntries before the newest, and snapshots are further apart.
const SnapshotsKept = 2

// newLogBounds checks that logs can follow what is stored from first to last (0, 0: nothing) and says what the bounds
// become. replace says that all that is stored is behind a gap and must go.
func newLogBounds(first, last uint64, logs []*raft.Log) (newFirst, newLast uint64, replace bool, err error) {
	for i, l := range logs {
		if i > 0 && l.Index != logs[i-1].Index+1 {
			return 0, 0, false, errors.New("entries to store are not contiguous")
		}
	}
	lo, hi := logs[0].Index, logs[len(logs)-1].Index
	switch {
	case last == 0 || lo > last+1:
		return lo, hi, last != 0, nil
	case lo < first:
		return 0, 0, false, errors.New("entries to store are before the first one")
	}
	return first, max(last, hi), false, nil
}

// cutBounds says what the bounds become when lo to hi are deleted, which must be a prefix or a suffix.
func cutBounds(first, last, lo, hi uint64) (newFirst, newLast uint64, err error) {
	switch {
	case last == 0 || hi < first || lo > last || lo > hi:
		return first, last, nil
	case lo <= first && hi >= last:
		return 0, 0, nil
	case lo <= first:
		return hi + 1, last, nil
	case hi >= last:
		return first, lo - 1, nil
	}
	return 0, 0, errors.New("cannot delete from the middle of the log")
}

// Keys of the stable store that this package interprets.
var (
	KeyCluster   = []byte("innkeeper.cluster")   // the ID of the cluster that the log belongs to
	KeyLevel     = []byte("innkeeper.level")     // the feature level in effect, which a node needs before it learns what is committed
	KeyDiscarded = []byte("innkeeper.discarded") // why the Raft state was discarded, until the node has caught up with a leader
	KeyManifest  = []byte("innkeeper.manifest")  // the result of EncodeManifest; a data directory keeps it in manifestFile

	keyTry         = []byte("innkeeper.try") // written by Guard.Probe, and never read
	keyCurrentTerm = []byte("CurrentTerm")   // belongs to Raft
)

// Position identifies an entry of a Raft log.
type Position struct{ Term, Index uint64 }

// Before is Raft's rule for which of two logs is more up to date.
func (p Position) Before(q Position) bool {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index)) < 0
}
