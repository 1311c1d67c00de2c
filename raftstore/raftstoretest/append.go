// Package raftstoretest prepares the disks of stopped nodes for tests.
package raftstoretest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore"
	"innkeeper/raftstore/internal/fsm"
)

// AppendRows writes rows into the logs of all core nodes of a stopped cluster, as a leader of the given term would have. The next leader
// commits them. The cluster must not have reached that term.
func AppendRows(disks []raftstore.Disk, term uint64, rows []raftstore.Put) (err error) {
	var logs []raft.LogStore
	for _, disk := range disks {
		log, stable, done, failure := raftstore.OpenLog(disk)
		if failure != nil {
			return failure
		}
		defer func() { err = errors.Join(err, done()) }()
		if err := raiseTerm(stable, term); err != nil {
			return fmt.Errorf("node %s: %w", disk.NodeID(), err)
		}
		logs = append(logs, log)
	}
	leader, last, err := mostRecent(logs)
	if err != nil {
		return err
	}
	entries := make([]*raft.Log, len(rows))
	for i, row := range rows {
		entries[i] = &raft.Log{Index: last + uint64(i) + 1, Term: term, Data: fsm.EncodeTableChange(fsm.TableChange{Put: row})}
	}
	for _, log := range logs {
		if err := replicate(log, leader, last, entries); err != nil {
			return err
		}
	}
	return nil
}

func raiseTerm(stable raft.StableStore, term uint64) error {
	key := []byte("CurrentTerm")
	current, err := stable.GetUint64(key)
	if err != nil {
		return err
	}
	if current >= term {
		return fmt.Errorf("its term is already %d, which is not below %d", current, term)
	}
	return stable.SetUint64(key, term)
}

// mostRecent returns the log whose node would win an election, and its last index.
func mostRecent(logs []raft.LogStore) (best raft.LogStore, index uint64, err error) {
	var term uint64
	for _, log := range logs {
		var entry raft.Log
		last, err := log.LastIndex()
		if err == nil {
			err = log.GetLog(last, &entry)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("every node must have run before: %w", err)
		}
		if entry.Term > term || entry.Term == term && last > index {
			best, term, index = log, entry.Term, last
		}
	}
	return best, index, nil
}

// replicate makes a log equal to the leader's up to an index, and appends entries.
func replicate(log, leader raft.LogStore, index uint64, entries []*raft.Log) error {
	for ; index > 0; index-- {
		var own, wanted raft.Log
		if err := leader.GetLog(index, &wanted); err != nil {
			return err
		}
		if log.GetLog(index, &own) == nil && own.Term == wanted.Term {
			break
		}
		entries = append([]*raft.Log{&wanted}, entries...)
	}
	last, err := log.LastIndex()
	if err == nil && last > index {
		err = log.DeleteRange(index+1, last)
	}
	for batch := range slices.Chunk(entries, 1024) {
		if err == nil {
			err = log.StoreLogs(batch)
		}
	}
	return err
}
