package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"
)

const snapshotDir = "snapshots"

// hasSnapshots says whether anything lies where a data dir keeps its snapshots.
func hasSnapshots(path string) (bool, error) {
	entries, err := os.ReadDir(filepath.Join(path, snapshotDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("data dir: %w", err)
	}
	return len(entries) > 0, nil
}

// Load calls startRaft, which reads the session. If damage makes Raft fail or panic, the error is a CorruptError.
func Load(s Session, startRaft func() error) error {
	if err := checkSnapshots(s); err != nil {
		return err
	}
	return snapshotError(s.File(), guard(s.File(), startRaft))
}

// checkSnapshots makes sure that the log goes on where a snapshot ends: raft would find out by a panic.
func checkSnapshots(disk Session) error {
	first, err := disk.FirstIndex()
	if err != nil || first <= 1 {
		return err
	}
	snapshots, err := disk.List()
	if err != nil {
		return fmt.Errorf("%s: list snapshots: %w", disk.File(), err)
	}
	for _, s := range snapshots {
		if s.Index+1 >= first {
			return nil
		}
	}
	return lostSnapshot(disk.File(), fmt.Sprintf("the log begins with entry %d, and there is no snapshot of what was before", first))
}

// lostSnapshot is the error of a log that is intact, but begins behind a snapshot that is missing or damaged.
func lostSnapshot(logFile, cause string) error {
	return &CorruptError{File: filepath.Join(filepath.Dir(logFile), snapshotDir), Snapshots: true, Cause: errors.New(cause)}
}

// snapshotError is what raft meets when it cannot restore the newest snapshot, as an error of the snapshots. Why each cannot be restored is
// in the node's log.
func snapshotError(logFile string, err error) error {
	switch {
	case errors.Is(err, raft.ErrLogNotFound): // it has restored an older one
		return lostSnapshot(logFile, "the newest snapshot cannot be read, and the log does not go back to the one before")
	case err != nil && strings.Contains(err.Error(), "load any existing snapshots"):
		return lostSnapshot(logFile, "no snapshot can be read")
	}
	return err
}
