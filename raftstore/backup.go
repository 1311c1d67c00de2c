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
		ClusterID: d.String(stringBytesMax), LastSeq: d.Uvarint(), Index: d.Uvarint(), TimeMs: d.Varint(),
		Partitions: int(d.Uvarint()), Occupied: int(d.Uvarint()),
	}
	return i, d.End()
}

// Backup writes what this node has applied, as it is at one moment, while the log goes on. That is its last snapshot until a
// leader has told it, since it was opened, how far the log is committed: entries on its disk may not be. Call ReadIndex
// before to include everything that was committed until then. ErrNoCluster on a node that belongs to no cluster yet.
func (s *Store) Backup(w io.Writer) (BackupInfo, error) { return s.BackupWith(w, nil) }

// RowValue returns the value that a row of a table is to have in a backup.
type RowValue func(table string, row Row) ([]byte, error)

// BackupWith is Backup for tables whose rows refer to data outside the log. value, unless nil, supplies that data one row at a time.
func (s *Store) BackupWith(w io.Writer, value RowValue) (BackupInfo, error) {
	s.fsm.mu.Lock()
	state := s.fsm.state
	if state.clusterID == "" {
		s.fsm.mu.Unlock()
		return BackupInfo{}, fmt.Errorf("backup: %w", ErrNoCluster)
	}
	info := BackupInfo{
		ClusterID: state.clusterID, LastSeq: state.events.last, Index: state.index, TimeMs: time.Now().UnixMilli(),
		Partitions: len(state.slots), Occupied: state.occupied,
	}
	frozen := state.snapshot()
	frozen.rowValue = value
	s.fsm.mu.Unlock()
	return info, s.op("backup", writeBackup(w, info, frozen))
}

func writeBackup(w io.Writer, info BackupInfo, frozen *snapshot) error {
	sum := sha256.New()
	all := io.MultiWriter(w, sum)
	if _, err := io.WriteString(all, backupMagic); err != nil {
		return err
	}
	fw := frameWriter{w: all}
	fw.frame(backupHead, nil, info.append(nil))
	if fw.err != nil {
		return fw.err
	}
	if err := frozen.write(all); err != nil {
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
	info, _, err := readBackup(path, checkState)
	return info, err
}

// stateReader is readState or checkState.
type stateReader func(io.Reader) (*state, error)

func readBackup(path string, read stateReader) (BackupInfo, *state, error) {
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

func parseBackup(f io.ReadSeeker, read stateReader) (info BackupInfo, s *state, err error) {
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
func decodeBackup(r *bufio.Reader, read stateReader) (info BackupInfo, s *state, err error) {
	kind, head, err := readFrame(r)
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
	if s.clusterID != info.ClusterID || s.events.last != info.LastSeq || s.occupied != info.Occupied || len(s.slots) != info.Partitions {
		return info, nil, errors.New("its header does not match its contents")
	}
	return info, s, nil
}
