package disk

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/ring"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/journal"
)

// RecoverOptions are the options of Recover.
type RecoverOptions struct {
	// Keep names other surviving nodes. They remain members, so the cluster waits for the stored messages that only they have.
	Keep []string
	// AcceptLoss allows the recovery of a damaged directory, from the part of the log that precedes the damage.
	AcceptLoss bool
	// DryRun only reads the directory.
	DryRun bool
	// Inspect receives the partitions and the rows that were found, before anything is changed. It may be nil.
	Inspect func(partitions ring.Table, rows func(table string) []fsm.Row)
	// Rows returns rows to add to the state of the new cluster. It may be nil.
	Rows func(rows func(table string) []fsm.Row) []fsm.Put
}

// Recovered describes the state that Recover found.
type Recovered struct {
	NodeID          string
	FormerClusterID string
	ClusterID       string // "" after a dry run
	// Term and Index identify the last entry. Of two nodes, the one with the higher term, or else the higher index, is more up to date.
	Term, Index uint64
	LastSeq     uint64
	Occupied    int
	Damage      error // why later entries may be missing; nil if the directory is intact
}

// ErrWouldLose is returned for a damaged directory unless the caller accepts the loss.
var ErrWouldLose = errors.New("committed changes may be lost")

// Recover turns the data directory of a stopped node into the only voter of a new cluster, for when the quorum is permanently lost.
// The new state includes every entry of the node's log, because the node cannot know which of the last ones were committed. The node
// keeps its id and its stored messages. The cluster gets a new id, so nodes of the old cluster cannot interfere if they return.
func Recover(path string, o RecoverOptions) (Recovered, error) {
	if IsNew(path) && !exists(filepath.Join(path, snapshotDir)) {
		return Recovered{}, fmt.Errorf("%s is not the data directory of a node", path)
	}
	source, unlock, err := openStopped(path)
	if err != nil {
		return Recovered{}, err
	}
	defer unlock()
	return source.recoverInto(path, o)
}

// salvage is the state that can be read from the Raft files in a directory, even if they are damaged.
type salvage struct {
	manifest  manifest // node is always set; the other fields only if the directory has a manifest
	state     *fsm.State
	last      Position         // of the last entry in state
	term      uint64           // the current term
	servers   []fsm.ServerInfo // nil if unknown
	shared    bool             // an entry after the snapshot has a configuration with several servers
	discarded bool             // the node has not caught up since its state was discarded
	damage    error
}

// openStopped locks a data directory and reads it.
func openStopped(path string) (s *salvage, unlock func() error, err error) {
	lock, err := lockDir(path)
	if err != nil {
		return nil, nil, err
	}
	if err = finishReplacement(path); err == nil {
		s, err = readSalvage(path)
	}
	if err != nil {
		return nil, nil, errors.Join(err, lock.Close())
	}
	return s, lock.Close, nil
}

func readSalvage(path string) (*salvage, error) {
	s := &salvage{state: fsm.New(), manifest: readManifest(path)}
	if s.manifest.writer > protocol.LevelNewest {
		return nil, fmt.Errorf("data dir %s was written by a newer version; use that version", path)
	}
	snapshots, err := listSnapshotDirs(path)
	if err != nil {
		return nil, err
	}
	for _, snapshot := range snapshots {
		if s.loadSnapshot(snapshot) {
			break
		}
	}
	file := filepath.Join(path, logFile)
	if err := checkLogFile(file, true); IsDamage(err) {
		s.damage = errors.New(damageReason(err))
	} else if err != nil {
		return nil, err
	}
	// A journal that cannot be opened may be intact, so it must not be reported as damage that the operator can accept.
	if f, err := os.Open(filepath.Join(path, journalFile)); err == nil {
		f.Close()
	} else if !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	stored := ""
	if err := guard(file, func() (err error) { stored, err = s.replayLog(file); return err }); err != nil {
		s.damage = cmp.Or(s.damage, errors.New(damageReason(err)))
	}
	if len(snapshots) > 0 && s.last.Index < snapshots[0].Index {
		s.damage = cmp.Or(s.damage, fmt.Errorf("snapshot %s cannot be read", snapshots[0].path))
	}
	known, _ := readNodeFile(filepath.Join(path, nodeFile))
	if m := s.manifest.node; m == "" || known != "" && known == stored && known != m { // left by an earlier node
		s.manifest = manifest{node: cmp.Or(known, stored, newNodeID())}
	}
	return s, s.state.Tables().Level().CheckSupported(protocol.LevelNewest)
}

// loadSnapshot relies on the checksums inside the state, so it also works if the snapshot's metadata is damaged.
func (s *salvage) loadSnapshot(snapshot snapshotFiles) bool {
	f, err := os.Open(filepath.Join(snapshot.path, snapshotStateFile))
	if err != nil {
		return false
	}
	defer f.Close()
	loaded, err := fsm.Load(f)
	if err != nil {
		return false
	}
	s.state, s.last = loaded, snapshot.Position
	if meta, err := snapshot.readMeta(); err == nil {
		s.servers = ServerInfos(meta.Configuration)
	}
	return true
}

// replayLog applies the entries after the snapshot, up to the first one that is missing or damaged. It returns the node id in the file.
func (s *salvage) replayLog(file string) (node string, err error) {
	db, err := bbolt.Open(file, privateFile, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return "", err
	}
	defer db.Close()
	err = db.View(func(tx *bbolt.Tx) error {
		if meta := tx.Bucket(bucketMeta); meta != nil {
			node = string(meta.Get(keyNode))
		}
		if stable := tx.Bucket(bucketStable); stable != nil {
			s.discarded = len(stable.Get(KeyDiscarded)) > 0
			if term := stable.Get(keyCurrentTerm); len(term) == 8 {
				s.term = binary.BigEndian.Uint64(term)
			}
		}
		logs := tx.Bucket(bucketLogs)
		if logs == nil {
			return errors.New("the log has no entries bucket")
		}
		key, inUse := journalKey(tx)
		journaled, damage := readJournal(filepath.Join(filepath.Dir(file), journalFile), key, inUse)
		return cmp.Or(s.applyEntries(entriesAfter(s.last.Index, logs.Cursor(), journaled)), damage)
	})
	return node, err
}

// entriesAfter yields the keys and values of the entries after an index, first from the log file and then from its journal.
func entriesAfter(index uint64, c *bbolt.Cursor, journaled []journal.Entry) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for key, value := c.Seek(indexKey(index + 1)); key != nil; key, value = c.Next() {
			if !yield(key, value) {
				return
			}
		}
		for _, e := range journaled {
			if e.Index > index && !yield(indexKey(e.Index), e.Data) {
				return
			}
		}
	}
}

func (s *salvage) applyEntries(entries iter.Seq2[[]byte, []byte]) error {
	for key, value := range entries {
		index := s.last.Index + 1
		if string(key) != string(indexKey(index)) {
			return fmt.Errorf("entry %d is missing", index)
		}
		var entry raft.Log
		if err := decodeLogEntry(slices.Clone(value), index, &entry); err != nil {
			return err
		}
		if entry.Term < s.last.Term {
			return nil // left over from before a snapshot was installed, and never committed
		}
		switch entry.Type {
		case raft.LogCommand:
			if _, _, err := s.state.Apply(entry.Data); err != nil {
				return fmt.Errorf("entry %d: %w", index, err)
			}
		case raft.LogConfiguration:
			s.servers = ServerInfos(raft.DecodeConfiguration(entry.Data))
			s.shared = s.shared || len(s.servers) > 1
		}
		s.last = Position{entry.Term, index}
	}
	return nil
}

// indispensable reports whether the other voters are known to have no quorum without this node.
func (s *salvage) indispensable() bool {
	if s.manifest.redundant || QuorumWithout(s.servers, s.manifest.node) {
		return false // in doubt, discard: that can be undone, and does not start a second cluster
	}
	return s.manifest.writer != 0 || s.servers != nil
}

// best is s, or the state that was set aside in path if the node has not caught up with that yet.
func (s *salvage) best(path string) *salvage {
	if !s.discarded {
		return s
	}
	old, err := readSalvage(filepath.Join(path, replacedDir))
	if err != nil || !s.last.Before(old.last) {
		s.damage = cmp.Or(s.damage, errors.New("the node's Raft state was discarded, and it has not received the whole log since"))
		return s
	}
	old.manifest, old.term = s.manifest, max(old.term, s.term)
	return old
}

// recoverInto replaces the Raft state in the locked data directory path.
func (s *salvage) recoverInto(path string, o RecoverOptions) (Recovered, error) {
	s = s.best(path)
	state, node := s.state, s.manifest.node
	r := Recovered{
		NodeID: node, FormerClusterID: state.Cluster().ID, Term: s.last.Term, Index: s.last.Index,
		LastSeq: state.Events().LastSeq(), Occupied: state.Stats().Occupied, Damage: s.damage,
	}
	if state.Cluster().ID == "" {
		return r, fmt.Errorf("data dir %s has no readable cluster state (%w); use another node's directory, or restore a backup with innkeeper restore",
			path, cmp.Or(s.damage, ErrNoCluster))
	}
	if o.Inspect != nil {
		o.Inspect(state.Cluster().Table, state.TableRows)
	}
	kept, err := keptMembers(state.Cluster().Members, node, o.Keep)
	switch {
	case err != nil || o.DryRun:
		return r, err
	case s.damage != nil && !o.AcceptLoss:
		return r, fmt.Errorf("%w: data dir %s is readable up to entry %d (event seq %d): %w", ErrWouldLose, path, r.Index, r.LastSeq, s.damage)
	}
	r.ClusterID = NewClusterID()
	state.StartNewCluster(r.ClusterID, node, kept, time.Now().UnixMilli())
	if o.Rows != nil {
		state.AddRows(o.Rows(state.TableRows))
	}
	state.SetIndex(s.last.Index)
	m := manifest{node: node, cluster: r.ClusterID, writer: protocol.LevelNewest}
	return r, replaceState(path, m, func(disk Disk) error { return storeState(state, disk, max(s.term, s.last.Term, 1)) })
}

// keptMembers returns the members named in keep, marked as dead.
func keptMembers(members []fsm.Member, self string, keep []string) (kept []fsm.Member, err error) {
	for _, node := range keep {
		i := slices.IndexFunc(members, func(m fsm.Member) bool { return m.Node == node })
		if i < 0 {
			var ids []string
			for _, m := range members {
				ids = append(ids, m.Node)
			}
			return nil, fmt.Errorf("node %q is not a member; the members are %q", node, ids)
		}
		if m := members[i]; node != self {
			m.State = fsm.Dead
			kept = append(kept, m)
		}
	}
	return kept, nil
}
