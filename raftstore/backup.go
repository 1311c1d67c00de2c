package raftstore

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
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

// ReadBackup reads a backup to its end, and calls inspect like Additions.Inspect, with the values that value has returned. name identifies
// it in errors. Errors other than those of value are BackupErrors.
func ReadBackup(name string, from io.Reader, value RowValue, inspect func(level int, rows func(table string) []Row)) (BackupInfo, error) {
	info, s, err := readBackup(name, from, value)
	if err == nil {
		inspect(supportedLevel(s), s.TableRows)
	}
	return info, err
}

func readBackup(name string, from io.Reader, value RowValue) (BackupInfo, *fsm.State, error) {
	var failure error // such as a full disk, which says nothing about the backup
	info, s, err := parseBackup(from, func(table string, row Row) (kept []byte, _ error) {
		kept, failure = value(table, row)
		return kept, failure
	})
	if err != nil {
		return BackupInfo{}, nil, cmp.Or[error](failure, &BackupError{name, err})
	}
	return info, s, nil
}

// parseBackup reads in one pass, so value sees rows before the checksum of the whole backup has been verified.
func parseBackup(from io.Reader, value RowValue) (info BackupInfo, s *fsm.State, err error) {
	r := bufio.NewReaderSize(from, 64<<10)
	if magic, err := r.Peek(len(backupMagic)); string(magic) != backupMagic {
		if err == nil || err == io.EOF {
			err = errors.New("the file is not a backup, or was written by a newer version")
		}
		return info, nil, err
	}
	body := bufio.NewReaderSize(backupBody{r, sha256.New()}, 64<<10)
	_, err = body.Discard(len(backupMagic))
	if err != nil {
		return info, nil, err
	}
	return decodeBackup(body, value)
}

// backupBody reads a backup without its checksum. It returns io.EOF only if the checksum matches.
type backupBody struct {
	from *bufio.Reader
	sum  hash.Hash
}

func (b backupBody) Read(p []byte) (int, error) {
	ahead, err := b.from.Peek(max(b.from.Buffered(), sha256.Size+1))
	if err == io.EOF && !bytes.Equal(ahead, b.sum.Sum(nil)) {
		err = errors.New("checksum mismatch: the file is damaged or incomplete")
	}
	if err != nil {
		return 0, err
	}
	n := copy(p, ahead[:len(ahead)-sha256.Size])
	b.sum.Write(p[:n])
	return b.from.Discard(n)
}

// decodeBackup reads what is between the magic and the checksum.
func decodeBackup(r *bufio.Reader, value RowValue) (info BackupInfo, s *fsm.State, err error) {
	kind, head, err := fsm.ReadFrame(r)
	if err == nil && kind != backupHead {
		err = fmt.Errorf("it begins with a frame of kind %d", kind)
	}
	if err == nil {
		info, err = decodeBackupInfo(head)
	}
	if err == nil {
		s, err = fsm.LoadWith(r, value)
	}
	if err != nil {
		return info, nil, unexpected(err)
	}
	if _, err := r.ReadByte(); err != io.EOF {
		return info, nil, cmp.Or(err, errors.New("it has unexpected data after its end"))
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
