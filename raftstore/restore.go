package raftstore

import (
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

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
func RestoreStream(name string, backup io.Reader, dir string, add Additions) (Restored, error) {
	var r Restored
	err := disk.Restore(dir, func(tmp, node string) (s *fsm.State, term uint64, err error) {
		r.Backup, s, err = readBackup(name, backup, func(table string, row Row) ([]byte, error) {
			if add.Value == nil {
				return row.Value, nil
			}
			return add.Value(tmp, table, row)
		})
		if err != nil {
			return nil, 0, err
		}
		term, err = startNewCluster(s, tmp, node, add)
		r.NodeID, r.ClusterID = node, s.Cluster().ID
		return s, term, err
	})
	if err != nil {
		return Restored{}, err
	}
	return r, nil
}

// startNewCluster turns the state of a backup into that of a new cluster with one node, and returns the cluster's first Raft term.
func startNewCluster(s *fsm.State, tmp, node string, add Additions) (term uint64, err error) {
	level := supportedLevel(s)
	s.StartNewCluster(disk.NewClusterID(), node, nil, time.Now().UnixMilli())
	rows := s.TableRows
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
	term = 1
	if add.Term != nil {
		term = max(term, add.Term(rows))
	}
	return term, err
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
