package raftstore

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/durable"
	"innkeeper/raftstore/internal/fsm"
)

// restoring is where a data dir is made, inside of the dir that it becomes.
const restoring = "restoring.tmp"

// Restored says what a restore has made.
type Restored struct {
	Backup            BackupInfo
	NodeID, ClusterID string // both new
}

// Additions are what the caller of Restore adds to a backup.
type Additions struct {
	// Value is called for each row while the backup is read, and returns the value to keep. It may write into the directory of Files. It may be nil.
	Value func(dir, table string, row Row) ([]byte, error)
	// Inspect is called after that, with the feature level that all of the backup's members supported, and with its rows. It may be nil.
	Inspect func(level int, rows func(table string) []Row)
	// Level is called next, with the feature level that is in effect in the new cluster. It may be nil.
	Level func(level int)
	// Rows are written to tables of the new cluster, whose node is given. rows are those that the backup has of a table. Nil for none.
	Rows func(node string, rows func(table string) []Row) []Put
	// Term is the last Raft term that a row of the backup names; the terms of the new cluster follow it. Nil for none.
	Term func(rows func(table string) []Row) uint64
	// Files writes further files of the node into a directory, from which they are moved into the data dir. It is called before Rows. Nil for none.
	Files func(dir string) error
}

// LevelRow returns the row for Additions.Rows that raises the feature level of the new cluster.
func LevelRow(level int, release string) Put {
	return Put{Table: fsm.TableVersions, Key: fsm.KeyLevel, Value: fsm.LevelRow{Level: level, Release: release}.Encode()}
}

// ofFileSystem tells whether an entry of a directory is the file system's own: a new volume has these in its root.
func ofFileSystem(e os.DirEntry) bool {
	return e.IsDir() && (e.Name() == "lost+found" || e.Name() == ".snapshot")
}

// Restore makes a data dir of a backup: that of the one node of a new cluster, which begins with what the old one had. dir
// must be empty, but for lost+found of a new volume, or not there. Events keep their ids. The new cluster has an id of its own, so that what is left of the old
// one can have nothing to do with it; the first start counts as one after a stop of the whole cluster.
func Restore(backup, dir string, add Additions) (Restored, error) {
	f, err := os.Open(backup)
	if err != nil {
		return Restored{}, fmt.Errorf("backup: %w", err)
	}
	defer f.Close()
	return RestoreStream(backup, f, dir, add)
}

// RestoreStream is Restore for a stream, which it reads once. name identifies it in errors.
func RestoreStream(name string, backup io.Reader, dir string, add Additions) (r Restored, err error) {
	if err := vacant(dir); err != nil {
		return Restored{}, fmt.Errorf("restore: %w", err)
	}
	read := func(tmp string) (s *fsm.State, err error) {
		r.Backup, s, err = readBackup(name, backup, func(table string, row Row) ([]byte, error) {
			if add.Value == nil {
				return row.Value, nil
			}
			return add.Value(tmp, table, row)
		})
		return s, err
	}
	existed := exists(dir)
	r.NodeID, r.ClusterID, err = restoreAlone(read, dir, add)
	if err == nil {
		return r, nil
	}
	if !existed {
		os.Remove(dir) // fails if another restore is using it
	}
	return Restored{}, fmt.Errorf("restore into %s: %w", dir, err)
}

// vacant is nil if a directory has nothing in it but what a restore leaves that was interrupted, or is running.
func vacant(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if !ofFileSystem(e) && e.Name() != restoring && e.Name() != lockFile {
			return fmt.Errorf("%w: %s contains %s", ErrNotEmpty, dir, e.Name())
		}
	}
	return nil
}

// restoreAlone is restoreInto under the lock of the data dir, so that of two restores into it one fails and changes nothing.
func restoreAlone(read func(tmp string) (*fsm.State, error), dir string, add Additions) (node, cluster string, err error) {
	if err := os.MkdirAll(dir, privateDir); err != nil {
		return "", "", err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return "", "", err
	}
	defer lock.Close()
	if err = vacant(dir); err != nil { // another restore may have ended meanwhile
		return "", "", err
	}
	if err = os.RemoveAll(filepath.Join(dir, restoring)); err == nil {
		node, cluster, err = restoreInto(read, dir, add)
	}
	if err != nil && vacant(dir) == nil {
		err = errors.Join(err, os.Remove(lock.Name()))
	}
	return node, cluster, err
}

// interrupted reports whether a restore into a data dir did not reach its end, which is the file with the node's id.
func interrupted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, restoring))
	_, missing := os.Stat(filepath.Join(dir, nodeFile))
	return err == nil && errors.Is(missing, os.ErrNotExist)
}

// restoreInto makes the data dir in a directory inside of it and then moves everything to its place, the node's id last: until then, no
// node starts on it (interrupted).
func restoreInto(read func(tmp string) (*fsm.State, error), dir string, add Additions) (node, cluster string, err error) {
	tmp := filepath.Join(dir, restoring)
	disk, err := OpenDir(tmp)
	if err != nil {
		return "", "", errors.Join(err, os.RemoveAll(tmp))
	}
	s, err := read(tmp)
	if err != nil {
		return "", "", errors.Join(err, disk.Close(), os.RemoveAll(tmp))
	}
	node = disk.NodeID()
	level := supportedLevel(s)
	s.StartNewCluster(newClusterID(), node, nil, time.Now().UnixMilli())
	rows := rowsOf(s)
	if add.Inspect != nil {
		add.Inspect(level, rows)
	}
	if add.Level != nil {
		add.Level(s.Tables().Level().Level)
	}
	if add.Files != nil {
		err = add.Files(tmp) // while the lock is held
	}
	if add.Rows != nil {
		s.AddRows(add.Rows(node, rows))
	}
	term := uint64(1)
	if add.Term != nil {
		term = max(term, add.Term(rows))
	}
	if err == nil {
		err = storeState(s, disk, term)
	}
	if err = errors.Join(err, disk.Close()); err != nil {
		return "", "", errors.Join(err, os.RemoveAll(tmp))
	}
	if err = moveAll(tmp, dir); err == nil {
		err = os.RemoveAll(tmp)
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	return node, s.Cluster().ID, err
}

// supportedLevel returns the lowest feature level that the members of a state have announced, or the level in effect if that is higher.
func supportedLevel(s *fsm.State) int {
	var levels []int
	for _, m := range s.Cluster().Members {
		row, _ := s.Tables().Row(fsm.TableVersions, keyReader+m.Node)
		levels = append(levels, int(decodeAnnouncement(row.Value).level))
	}
	if len(levels) == 0 {
		return s.Tables().Level().Level
	}
	return max(slices.Min(levels), s.Tables().Level().Level)
}

// moveAll moves the files of a node, but for the lock.
func moveAll(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if name := e.Name(); err == nil && name != lockFile && name != nodeFile {
			err = os.Rename(filepath.Join(from, name), filepath.Join(to, name))
		}
	}
	if err == nil {
		err = durable.SyncDir(to)
	}
	if err == nil {
		err = os.Rename(filepath.Join(from, nodeFile), filepath.Join(to, nodeFile))
	}
	return err
}

// storeState writes s as the snapshot that a log begins with, as of a term.
func storeState(s *fsm.State, disk Disk, term uint64) error {
	session, err := disk.start()
	if err != nil {
		return err
	}
	s.SetIndex(max(s.Index(), 1))
	alone := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(disk.NodeID()), Address: raft.ServerAddress(disk.NodeID()), // corrected by itself
	}}}
	_, nowhere := raft.NewInmemTransport("") // lays out addresses
	sink, err := session.Create(1, s.Index(), term, alone, s.Index(), nowhere)
	if err == nil {
		if err = s.Snapshot().Encode(sink, nil); err != nil {
			sink.Cancel()
		} else {
			err = sink.Close()
		}
	}
	if err == nil {
		err = session.SetUint64(keyCurrentTerm, term)
	}
	if err == nil {
		err = session.Set(keyCluster, []byte(s.Cluster().ID))
	}
	return errors.Join(err, session.close())
}

func newClusterID() string {
	var id [16]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}
