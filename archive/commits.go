package archive

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"hash/fnv"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// Pebble cannot tell a truncated WAL or MANIFEST from the torn write of a crash, and opens either without an error. The archive therefore
// numbers its commits and records the last durable number in a separate file, the watermark. Every commit up to the watermark must be in
// a table or in a WAL file.

// commitRow is written by every commit.
type commitRow struct {
	number   uint64
	checksum uint64 // the sum of the digests of all channels and marks
}

func (c commitRow) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), c.number), c.checksum)
}

// decodeCommit returns the zero commitRow for a missing row. Earlier releases do not write one.
func decodeCommit(b []byte) commitRow {
	if len(b) < 16 {
		return commitRow{}
	}
	return commitRow{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

// markDigest is the contribution of a mark to commitRow.checksum.
func markDigest(name string, value []byte) uint64 {
	h := fnv.New64a()
	h.Write(appendText(nil, name))
	h.Write(value)
	return h.Sum64()
}

const watermarkFile = "WATERMARK"

// watermarkEvery is the shortest interval between two writes of the watermark under load, which keeps them off the commit path.
const watermarkEvery = 100 * time.Millisecond

// watermark is the open watermark file. It is written after a commit and synced only while the writer is idle, so a crash can leave it too
// low, but never too high. For the same reason its errors are ignored: they only weaken the check.
type watermark struct {
	file                    vfs.File
	number, written, synced uint64
	writtenAt               time.Time
}

func (w *watermark) advance(number uint64) {
	if w.number = number; time.Since(w.writtenAt) >= watermarkEvery {
		w.write()
	}
}

func (w *watermark) write() {
	if w.written != w.number {
		b := binary.BigEndian.AppendUint64(nil, w.number)
		_, _ = w.file.WriteAt(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)), 0)
		w.written, w.writtenAt = w.number, time.Now()
	}
}

func (w *watermark) sync() {
	if w.write(); w.synced != w.number {
		_ = w.file.SyncData()
		w.synced = w.number
	}
}

func (w *watermark) close() {
	w.sync()
	_ = w.file.Close()
}

var errWatermark = errors.New("file " + watermarkFile + " has a wrong checksum")

// readWatermark returns 0 if the file is missing or empty, as it can be after a power failure.
func readWatermark(files FS, dir string) (uint64, error) {
	b, err := readFile(files, files.PathJoin(dir, watermarkFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return 0, nil
	case err != nil || !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }):
		return 0, err
	case len(b) != 12 || binary.BigEndian.Uint32(b[8:]) != crc32.ChecksumIEEE(b[:8]):
		return 0, errWatermark
	}
	return binary.BigEndian.Uint64(b), nil
}

// walContents is what the WAL files add to the tables.
type walContents struct {
	batches [][]byte // in order
	last    uint64   // every commit up to this one is in the tables or in batches
	gap     bool     // a later commit follows a missing one
}

// readWALs reads each WAL file in dir up to its first invalid record. flushed is the last commit that the tables contain.
func readWALs(files FS, dir string, flushed uint64) (walContents, error) {
	c := walContents{last: flushed}
	logs, err := wal.Scan(wal.Dir{FS: files, Dirname: dir})
	if err != nil {
		return c, err
	}
	for _, log := range logs {
		batches, err := readWAL(log)
		if err != nil {
			return c, err
		}
		obsolete := false
		for _, batch := range batches {
			number := commitOf(batch)
			switch {
			case number == 0: // written by an earlier release
			case number <= flushed:
				obsolete = true
			case number == c.last+1:
				c.last++
			default:
				c.gap = true
			}
		}
		if !obsolete {
			c.batches = append(c.batches, batches...)
		}
	}
	return c, nil
}

func readWAL(log wal.LogicalLog) (batches [][]byte, err error) {
	r := log.OpenForRead()
	defer r.Close()
	for {
		record, _, err := r.NextRecord()
		var batch []byte
		if err == nil {
			batch, err = io.ReadAll(record)
		}
		if isSystemError(err) {
			return nil, err
		}
		if err != nil || len(batch) < batchrepr.HeaderLen {
			return batches, nil
		}
		batches = append(batches, batch)
	}
}

func commitOf(batch []byte) uint64 {
	for r := batchrepr.Read(batch); ; {
		kind, key, value, ok, _ := r.Next()
		if !ok {
			return 0
		}
		if kind == pebble.InternalKeyKindSet && len(key) == 1 && key[0] == rowCommit {
			return decodeCommit(value).number
		}
	}
}
