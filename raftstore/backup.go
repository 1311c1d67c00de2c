package raftstore

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/fsm"
)

// A backup is a magic string, a frame that says what is in it, a snapshot, and the SHA-256 of all that. Frames are those
// of snapshots.
//
//	head   cluster id, uvarint last seq, uvarint index, varint time (unix ms), uvarint partitions, uvarint occupied channels
const (
	backupMagic      = "innkeeper backup 1\n"
	backupHead  byte = 64
)

// BackupInfo says what a backup holds.
type BackupInfo struct {
	ClusterID  string
	LastSeq    uint64 // of the newest event
	Index      uint64 // raft index it is true for
	TimeMs     int64  // when it was taken, by the node that took it
	Partitions int
	Occupied   int // channels
}

func (i *BackupInfo) append(dst []byte) []byte {
	dst = wire.AppendBytes(dst, i.ClusterID)
	dst = binary.AppendUvarint(dst, i.LastSeq)
	dst = binary.AppendUvarint(dst, i.Index)
	dst = binary.AppendVarint(dst, i.TimeMs)
	dst = binary.AppendUvarint(dst, uint64(i.Partitions))
	return binary.AppendUvarint(dst, uint64(i.Occupied))
}

func decodeBackupInfo(b []byte) (BackupInfo, error) {
	d := wire.Reader{Rest: b}
	i := BackupInfo{
		ClusterID: d.String(fsm.MaxStringBytes), LastSeq: d.Uvarint(), Index: d.Uvarint(), TimeMs: d.Varint(),
		Partitions: int(d.Uvarint()), Occupied: int(d.Uvarint()),
	}
	return i, d.End()
}

// Backup writes what this node has applied, as it is at one moment, while the log goes on. That is its last snapshot until a
// leader has told it, since it was opened, how far the log is committed: entries on its disk may not be. Call ReadIndex
// before to include everything that was committed until then. ErrNoCluster on a node that belongs to no cluster yet.
func (s *Store) Backup(w io.Writer) (BackupInfo, error) { return s.BackupWith(w, nil) }

// BackupWith is Backup for tables whose rows refer to data outside the log. value, unless nil, supplies that data one row at a time.
func (s *Store) BackupWith(w io.Writer, value RowValue) (BackupInfo, error) {
	s.machine.mu.Lock()
	info, snapshot := describe(s.machine.state, time.Now().UnixMilli()), s.machine.state.Snapshot()
	s.machine.mu.Unlock()
	if info.ClusterID == "" {
		return BackupInfo{}, fmt.Errorf("backup: %w", ErrNoCluster)
	}
	return info, s.op("backup", writeBackup(w, info, snapshot, value))
}

// describe returns the header of a backup of s.
func describe(s *fsm.State, timeMs int64) BackupInfo {
	cluster, size := s.Cluster(), s.Stats()
	return BackupInfo{
		ClusterID: cluster.ID, LastSeq: size.LastEvent, Index: s.Index(), TimeMs: timeMs, Partitions: len(cluster.Table.Slots), Occupied: size.Occupied,
	}
}

func writeBackup(w io.Writer, info BackupInfo, snapshot *fsm.Snapshot, value RowValue) error {
	sum := sha256.New()
	all := io.MultiWriter(w, sum)
	if _, err := io.WriteString(all, backupMagic); err != nil {
		return err
	}
	if err := fsm.WriteFrame(all, backupHead, info.append(nil)); err != nil {
		return err
	}
	if err := snapshot.Encode(all, value); err != nil {
		return err
	}
	_, err := w.Write(sum.Sum(nil))
	return err
}

// BackupError says that a file is no backup, or not a whole one.
type BackupError struct {
	File  string
	Cause error
}

func (e *BackupError) Error() string {
	return fmt.Sprintf("backup %s cannot be used: %v", e.File, e.Cause)
}

func (e *BackupError) Unwrap() error { return e.Cause }

// CheckBackup reads a backup to its end and says what it holds. Errors of its contents are BackupErrors. It does not keep the values
// of rows in memory.
func CheckBackup(path string) (BackupInfo, error) {
	info, _, err := readBackup(path, fsm.LoadWithoutValues)
	return info, err
}

// stateReader is fsm.Load or fsm.LoadWithoutValues.
type stateReader func(io.Reader) (*fsm.State, error)

func readBackup(path string, read stateReader) (BackupInfo, *fsm.State, error) {
	f, err := os.Open(path)
	if err != nil {
		return BackupInfo{}, nil, fmt.Errorf("backup: %w", err)
	}
	defer f.Close()
	info, s, err := parseBackup(f, read)
	if err != nil {
		return BackupInfo{}, nil, &BackupError{path, err}
	}
	return info, s, nil
}

func parseBackup(f io.ReadSeeker, read stateReader) (info BackupInfo, s *fsm.State, err error) {
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return info, nil, err
	}
	magic := make([]byte, len(backupMagic))
	if _, err := io.ReadFull(f, magic); err != nil || string(magic) != backupMagic {
		return info, nil, errors.New("the file is not a backup, or was written by a newer version")
	}
	size -= sha256.Size
	if size < int64(len(backupMagic)) {
		return info, nil, io.ErrUnexpectedEOF
	}
	sum := sha256.New()
	sum.Write(magic)
	if _, err := io.CopyN(sum, f, size-int64(len(magic))); err != nil {
		return info, nil, unexpected(err)
	}
	want := make([]byte, sha256.Size)
	if _, err := io.ReadFull(f, want); err != nil {
		return info, nil, unexpected(err)
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return info, nil, errors.New("checksum mismatch: the file is damaged or incomplete")
	}
	if _, err := f.Seek(int64(len(magic)), io.SeekStart); err != nil {
		return info, nil, err
	}
	return decodeBackup(bufio.NewReaderSize(io.LimitReader(f, size-int64(len(magic))), 64<<10), read)
}

// decodeBackup reads what is between the magic and the checksum.
func decodeBackup(r *bufio.Reader, read stateReader) (info BackupInfo, s *fsm.State, err error) {
	kind, head, err := fsm.ReadFrame(r)
	if err == nil && kind != backupHead {
		err = fmt.Errorf("it begins with a frame of kind %d", kind)
	}
	if err == nil {
		info, err = decodeBackupInfo(head)
	}
	if err == nil {
		s, err = read(r)
	}
	if err != nil {
		return info, nil, unexpected(err)
	}
	if _, err := r.ReadByte(); err != io.EOF {
		return info, nil, errors.New("it has unexpected data after its end")
	}
	if got := describe(s, 0); got.ClusterID != info.ClusterID || got.LastSeq != info.LastSeq || got.Occupied != info.Occupied || got.Partitions != info.Partitions {
		return info, nil, errors.New("its header does not match its contents")
	}
	return info, s, nil
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
