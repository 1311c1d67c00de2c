package disk

import (
	"errors"
	"fmt"
	"path/filepath"
)

// Errors that package raftstore exports under the same names.
var (
	ErrNoCluster = errors.New("this node belongs to no cluster")
	ErrRestoring = errors.New("a restore into this directory was interrupted; empty the directory and run innkeeper restore again")
	ErrNotEmpty  = errors.New("the directory is not empty")
	ErrClosed    = errors.New("partition log is closed")
	ErrInUse     = errors.New("in use by another process")
)

// TruncatedError says that a file of the data dir is shorter than its own header says.
type TruncatedError struct {
	File         string
	Size, Needed int64 // bytes found and bytes needed
}

func (e *TruncatedError) Error() string {
	return e.problem() + repairRemedy(e.File)
}

func (e *TruncatedError) problem() string {
	return fmt.Sprintf("log file %s is truncated: %d bytes found, %d needed", e.File, e.Size, e.Needed)
}

// repairRemedy is the advice for a damaged file of a data directory.
func repairRemedy(file string) string {
	return fmt.Sprintf("; to repair it, run: innkeeper repair --data-dir %s (or put an intact copy back, or move the whole data dir away to join as a new node)",
		filepath.Dir(file))
}

// CorruptError says that a file of the data dir cannot be understood.
type CorruptError struct {
	File      string
	Snapshots bool // File is the directory of the snapshots, not the log
	Cause     error
}

func (e *CorruptError) Error() string { return e.problem() + repairRemedy(e.File) }

func (e *CorruptError) problem() string {
	what := "log file"
	if e.Snapshots {
		what = "snapshot directory"
	}
	return fmt.Sprintf("%s %s is damaged: %v", what, e.File, e.Cause)
}

func (e *CorruptError) Unwrap() error { return e.Cause }
