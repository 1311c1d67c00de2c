package disk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// The files of a snapshot. Raft writes the first two, and verifies only the state.
const (
	snapshotStateFile    = "state.bin"
	snapshotMetaFile     = "meta.json"
	snapshotChecksumFile = "meta.crc" // missing from snapshots of earlier releases
)

// snapshotFiles is the directory of one snapshot, with the position that its name gives.
type snapshotFiles struct {
	path string
	Position
}

// listSnapshotDirs lists the finished snapshots of a data directory, newest first, whether or not they are readable.
func listSnapshotDirs(path string) (list []snapshotFiles, err error) {
	entries, err := os.ReadDir(filepath.Join(path, snapshotDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		s := snapshotFiles{path: filepath.Join(path, snapshotDir, e.Name())}
		if _, err := fmt.Sscanf(e.Name(), "%d-%d-", &s.Term, &s.Index); err == nil && e.IsDir() && filepath.Ext(e.Name()) == "" {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b snapshotFiles) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.path, a.path))
	})
	return list, nil
}

var errSnapshotMeta = errors.New("its metadata is damaged")

// readMeta reads and verifies the metadata, which includes the Raft configuration. Damage is errSnapshotMeta.
func (s snapshotFiles) readMeta() (meta raft.SnapshotMeta, err error) {
	text, err := os.ReadFile(filepath.Join(s.path, snapshotMetaFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return meta, err
	}
	sum, _ := os.ReadFile(filepath.Join(s.path, snapshotChecksumFile))
	if json.Unmarshal(text, &meta) != nil || meta.ID != filepath.Base(s.path) || meta.Term != s.Term || meta.Index != s.Index ||
		len(sum) > 0 && !bytes.Equal(sum, metaChecksum(text)) {
		return meta, fmt.Errorf("snapshot %s: %w", filepath.Base(s.path), errSnapshotMeta)
	}
	return meta, nil
}

func metaChecksum(text []byte) []byte { return AppendChecksum(slices.Clip(text))[len(text):] }

// writeMetaChecksum adds the checksum file to a finished snapshot. The snapshot is valid without it, so errors are ignored.
func writeMetaChecksum(path string) {
	if text, err := os.ReadFile(filepath.Join(path, snapshotMetaFile)); err == nil {
		_ = writeFileAtomic(path, snapshotChecksumFile, metaChecksum(text))
	}
}

// Open verifies a snapshot's metadata before Raft restores the snapshot or sends it to a follower.
func (s *dirSession) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	list, err := listSnapshotDirs(s.dir.path)
	if i := slices.IndexFunc(list, func(f snapshotFiles) bool { return filepath.Base(f.path) == id }); i >= 0 {
		_, err = list[i].readMeta()
	}
	if err != nil {
		return nil, nil, err
	}
	return s.SnapshotStore.Open(id)
}

// verify looks for damage that Raft would not notice, or only much later. It removes damaged data that is redundant on this disk.
func (s *dirSession) verify() error {
	snapshot, err := s.verifySnapshots()
	if err != nil {
		return err
	}
	var damaged, lastTerm uint64
	var damage error
	err = s.view(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketLogs).ForEach(func(key, value []byte) error {
			var entry raft.Log
			index := binary.BigEndian.Uint64(key)
			if err := decodeLogEntry(value, index, &entry); err != nil {
				damaged, damage = index, err
			}
			lastTerm = max(lastTerm, entry.Term)
			return nil
		})
	})
	switch {
	case err != nil:
		return err
	case damaged > snapshot.Index:
		return &CorruptError{File: s.File(), Cause: damage}
	case damaged > 0: // the snapshot covers the entry
		if err := s.DeleteRange(s.first, damaged); err != nil {
			return err
		}
	}
	if entry := new(raft.Log); s.journal.unfinished && s.GetLog(s.last, entry) == nil {
		lastTerm = max(lastTerm, entry.Term)
	}
	// The term has no checksum, but it cannot be lower than that of an entry.
	term, err := s.GetUint64(keyCurrentTerm)
	if least := max(lastTerm, snapshot.Term); err == nil && term < least {
		return s.SetUint64(keyCurrentTerm, least)
	}
	return err
}

// verifySnapshots removes snapshots with damaged metadata if the log makes up for them, and returns the newest one that is left.
func (s *dirSession) verifySnapshots() (newest Position, err error) {
	list, err := listSnapshotDirs(s.dir.path)
	if err != nil {
		return newest, err
	}
	var damaged []snapshotFiles
	for _, snapshot := range list {
		// Raft would report a file that it may not open as a damaged snapshot.
		if f, err := os.Open(filepath.Join(snapshot.path, snapshotStateFile)); err == nil {
			f.Close()
		} else if !errors.Is(err, os.ErrNotExist) {
			return newest, err
		}
		switch _, err := snapshot.readMeta(); {
		case errors.Is(err, errSnapshotMeta):
			damaged = append(damaged, snapshot)
		case err != nil:
			return newest, err
		case snapshot.Index > newest.Index:
			newest = snapshot.Position
		}
	}
	for _, snapshot := range damaged {
		if snapshot.Index > newest.Index && (s.first > newest.Index+1 || s.last < snapshot.Index) {
			return newest, lostSnapshot(s.File(), fmt.Sprintf("snapshot %s: %v", filepath.Base(snapshot.path), errSnapshotMeta))
		}
		if err := os.RemoveAll(snapshot.path); err != nil {
			return newest, err
		}
	}
	return newest, nil
}
