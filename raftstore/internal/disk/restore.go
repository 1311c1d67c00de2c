package disk

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/durable"
	"innkeeper/raftstore/internal/fsm"
)

// restoring is where a data dir is made, inside of the dir that it becomes.
const restoring = "restoring.tmp"

// ofFileSystem tells whether an entry of a directory is the file system's own: a new volume has these in its root.
func ofFileSystem(e os.DirEntry) bool {
	return e.IsDir() && (e.Name() == "lost+found" || e.Name() == ".snapshot")
}

// Builder returns the state and the Raft term with which a new node starts. It may write further files of the node into tmp.
type Builder func(tmp, node string) (s *fsm.State, term uint64, err error)

// Restore creates the data directory of a new single-node cluster. dir must be empty or missing.
func Restore(dir string, build Builder) error {
	if err := vacant(dir); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	existed := exists(dir)
	err := restoreAlone(dir, build)
	if err == nil {
		return nil
	}
	if !existed {
		os.Remove(dir) // fails if another restore is using it
	}
	return fmt.Errorf("restore into %s: %w", dir, err)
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
func restoreAlone(dir string, build Builder) error {
	if err := os.MkdirAll(dir, privateDir); err != nil {
		return err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	err = vacant(dir) // another restore may have ended meanwhile
	if err != nil {
		return err
	}
	err = os.RemoveAll(filepath.Join(dir, restoring))
	if err == nil {
		err = restoreInto(dir, build)
	}
	if err != nil && vacant(dir) == nil {
		err = errors.Join(err, os.Remove(lock.Name()))
	}
	return err
}

// interrupted reports whether a restore into a data dir did not reach its end, which is the file with the node's id.
func interrupted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, restoring))
	_, missing := os.Stat(filepath.Join(dir, nodeFile))
	return err == nil && errors.Is(missing, os.ErrNotExist)
}

// restoreInto makes the data dir in a directory inside of it and then moves everything to its place, the node's id last: until then, no
// node starts on it (interrupted).
func restoreInto(dir string, build Builder) error {
	tmp := filepath.Join(dir, restoring)
	disk, err := OpenDir(tmp)
	if err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	s, term, err := build(tmp, disk.NodeID())
	if err == nil {
		err = storeState(s, disk, term)
	}
	err = errors.Join(err, disk.Close())
	if err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	err = moveAll(tmp, dir)
	if err == nil {
		err = os.RemoveAll(tmp)
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	return err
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
	session, err := disk.Start()
	if err != nil {
		return err
	}
	s.SetIndex(max(s.Index(), 1))
	alone := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(disk.NodeID()), Address: raft.ServerAddress(disk.NodeID()), // corrected automatically
	}}}
	_, nowhere := raft.NewInmemTransport("") // lays out addresses
	sink, err := session.Create(1, s.Index(), term, alone, s.Index(), nowhere)
	if err == nil {
		err = s.Snapshot().Encode(sink, nil)
		if err != nil {
			sink.Cancel()
		} else {
			err = sink.Close()
		}
	}
	if err == nil {
		err = session.SetUint64(keyCurrentTerm, term)
	}
	if err == nil {
		err = session.Set(KeyCluster, []byte(s.Cluster().ID))
	}
	return errors.Join(err, session.Close())
}

// NewClusterID returns a random cluster ID.
func NewClusterID() string {
	var id [16]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}
