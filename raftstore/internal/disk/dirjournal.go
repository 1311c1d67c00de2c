package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"innkeeper/actor/std/durable"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/journal"
)

// journalFile has the newest entries while a node runs, and after a crash. A clean stop leaves it empty. A directory that has no such
// file was made by an earlier release, which may still need to open it, so it gets one only when the log has recorded protocol.LevelOldest.
const journalFile = "log.wal"

// keyJournal of the meta bucket holds the encoded journal.Key.
var keyJournal = []byte("journal")

// journalRetry is the number of appends after which a journal that could not be created is tried again.
const journalRetry = 1024

// dirJournal is a session's journal, with the entries that logFile does not have yet. Only allow and entry may be called without
// dirSession.writing.
type dirJournal struct {
	path    string
	open    func(path string) (journal.File, error)
	update  func(func(*bbolt.Tx) error) error
	allowed atomic.Bool

	writer     *journal.Writer // nil while the journal is not in use
	key        journal.Key     // as in logFile
	skip       int             // appends until the next attempt to create the journal
	unfinished bool            // a full disk prevented moving an earlier session's entries to logFile

	mu      sync.Mutex
	entries []journal.Entry // consecutive; changed with both locks held
}

// enableJournal marks a data directory as one that uses a journal.
func enableJournal(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, journalFile), os.O_CREATE|os.O_WRONLY, privateFile)
	if err != nil {
		return err
	}
	return f.Close()
}

// allow lets the journal be used if the encoded level rules out a rollback to a release without one.
func (j *dirJournal) allow(level []byte) {
	if fsm.DecodeLevelRow(level).Level >= protocol.LevelOldest {
		j.allowed.Store(true)
	}
}

// entry returns an encoded entry, or nil if the journal does not have it.
func (j *dirJournal) entry(index uint64) []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.entries) == 0 || index < j.entries[0].Index || index-j.entries[0].Index >= uint64(len(j.entries)) {
		return nil
	}
	return j.entries[index-j.entries[0].Index].Data
}

// append stores entries that continue the log. It returns false if they have to go to logFile instead.
func (j *dirJournal) append(first uint64, entries [][]byte) (stored bool, err error) {
	if j.writer == nil {
		if j.skip = max(j.skip-1, 0); j.skip > 0 || j.unfinished || !j.allowed.Load() {
			return false, nil
		}
		if err := j.create(); isNoSpace(err) || IsShortage(err) {
			j.skip = journalRetry
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	if err := j.writer.Append(first, entries); errors.Is(err, journal.ErrFull) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, data := range entries {
		j.entries = append(j.entries, journal.Entry{Index: first + uint64(i), Data: data})
	}
	return true, nil
}

// create makes the file durable before logFile refers to it.
func (j *dirJournal) create() error {
	file, err := j.open(j.path)
	if err != nil {
		return err
	}
	w, err := journal.Create(file)
	if err == nil {
		err = durable.SyncDir(filepath.Dir(j.path))
	}
	if err == nil {
		err = j.update(func(tx *bbolt.Tx) error { return putJournalKey(tx, w.Key(), true) })
	}
	if err != nil {
		file.Close()
		if isNoSpace(err) {
			j.empty()
		}
		return err
	}
	j.writer, j.key = w, w.Key()
	return nil
}

// checkpoint moves the entries to logFile and calls change, in one transaction.
func (j *dirJournal) checkpoint(change func(*bbolt.Tx) error) error {
	if j.unfinished {
		if err := j.finish(); err != nil {
			return err
		}
	}
	if len(j.entries) == 0 {
		return j.update(change)
	}
	err := j.update(func(tx *bbolt.Tx) error {
		if err := j.move(tx, true); err != nil {
			return err
		}
		return change(tx)
	})
	if err == nil {
		j.moved()
		j.writer.Rewind()
	}
	return err
}

func (j *dirJournal) move(tx *bbolt.Tx, inUse bool) error {
	for _, e := range j.entries {
		if err := putEntry(tx, e.Index, e.Data); err != nil {
			return err
		}
	}
	return putJournalKey(tx, j.key.Next(), inUse)
}

func (j *dirJournal) moved() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.key, j.entries = j.key.Next(), nil
}

// finish moves the entries to logFile, which every release can then open.
func (j *dirJournal) finish() error {
	if err := j.update(func(tx *bbolt.Tx) error { return j.move(tx, false) }); err != nil {
		return err
	}
	j.moved()
	j.unfinished = false
	j.empty()
	return nil
}

// close leaves the entries in the file for the next start if the session was killed or the disk is full.
func (j *dirJournal) close(killed bool) (err error) {
	if j.writer == nil && !j.unfinished {
		return nil
	}
	if j.writer != nil {
		err, j.writer = j.writer.Close(), nil
	}
	if err == nil && !killed {
		err = j.finish()
	}
	if j.unfinished = false; isNoSpace(err) {
		return nil
	}
	return err
}

// empty frees the space of a file whose records are obsolete. A failure does no harm.
func (j *dirJournal) empty() {
	if file, err := j.open(j.path); err == nil {
		file.Close()
	}
}

// recover finishes the journal of a session that was not closed. On a full disk it leaves that to the next change of the log, so that
// the node can start. view reads logFile.
//
// A process that is killed between a write and its sync leaves entries that are only in the page cache. Raft acknowledges entries that
// it already has without storing them again, so recover makes both files durable with syncFile.
func (j *dirJournal) recover(view func(func(*bbolt.Tx) error) error, syncFile func(path string) error) error {
	if err := syncFile(filepath.Join(filepath.Dir(j.path), logFile)); err != nil {
		return err
	}
	j.allowed.Store(exists(j.path))
	var inUse bool
	var last uint64
	err := view(func(tx *bbolt.Tx) error {
		j.allow(tx.Bucket(bucketStable).Get(KeyLevel))
		j.key, inUse = journalKey(tx)
		if key, _ := tx.Bucket(bucketLogs).Cursor().Last(); len(key) == 8 {
			last = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	if err == nil {
		j.entries, err = readJournal(j.path, j.key, inUse)
	}
	if err != nil || !inUse && len(j.entries) == 0 {
		return err
	}
	for _, e := range j.entries {
		if last != 0 && e.Index != last+1 {
			return &CorruptError{File: j.path, Cause: fmt.Errorf("entry %d follows entry %d", e.Index, last)}
		}
		last = e.Index
	}
	if err := j.finish(); !isNoSpace(err) {
		return err
	}
	if err := syncFile(j.path); err != nil {
		return err
	}
	j.unfinished = true
	return nil
}

// syncFile writes the cached pages of a file to the disk.
func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0) // Windows cannot sync a file that is open only for reading
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// readJournal returns the entries that logFile lacks. With an error that reports damage, it returns those that are intact.
func readJournal(path string, key journal.Key, inUse bool) ([]journal.Entry, error) {
	content, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist) && inUse:
		return nil, &CorruptError{File: path, Cause: errors.New("it is missing, and has the newest entries")}
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("open log file: %w", err)
	}
	entries, err := journal.Read(content, key, inUse)
	switch {
	case inUse && len(content) < journal.Size:
		return entries, &TruncatedError{File: path, Size: int64(len(content)), Needed: journal.Size}
	case err != nil:
		return entries, &CorruptError{File: path, Cause: err}
	}
	return entries, nil
}

func journalKey(tx *bbolt.Tx) (key journal.Key, inUse bool) {
	meta := tx.Bucket(bucketMeta)
	if meta == nil {
		return key, false
	}
	format := meta.Get(keyFormat)
	return journal.DecodeKey(meta.Get(keyJournal)), len(format) == 1 && format[0] == dirFormatJournal
}

func putJournalKey(tx *bbolt.Tx, key journal.Key, inUse bool) error {
	if err := tx.Bucket(bucketMeta).Put(keyJournal, key.Encode()); err != nil {
		return err
	}
	return putFormat(tx, inUse)
}

// putFormat stores the lowest format that describes the directory.
func putFormat(tx *bbolt.Tx, journalInUse bool) error {
	format := byte(dirFormat)
	if journalInUse {
		format = dirFormatJournal
	} else if len(tx.Bucket(bucketStable).Get(KeyDiscarded)) > 0 {
		format = dirFormatDiscarded
	}
	return tx.Bucket(bucketMeta).Put(keyFormat, []byte{format})
}
