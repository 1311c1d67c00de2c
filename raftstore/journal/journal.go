// Package journal is the write-ahead file of the partition log. It makes a batch of entries durable with one write and one sync. Its
// owner moves the entries to their permanent place in bulk, and then reuses the file.
//
// The file has a fixed size and is written in full when it is created, so an append changes no file system metadata. The first page is
// a header. Each record begins on a new page, so an interrupted write cannot damage an earlier record. Numbers are little endian:
//
//	header  magic (8 bytes), file ID (8), CRC-32C of both (4)
//	record  file ID (8), generation (8), offset of the record (4), length of the body (4), body, CRC-32C of all that (4)
//	body    uvarint index of the first entry, then a uvarint length and the bytes of each entry
//
// The file ID is random, so the content of an entry cannot imitate a record.
package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"

	"innkeeper/cluster/wire"
)

const (
	// Size is the size of the file.
	Size = 1 << 20
	// PageSize is the alignment of records.
	PageSize = 4096

	// maxRecord excludes batches that are so large that writing them twice costs more than a second sync.
	maxRecord  = Size / 8
	magic      = "INNKWAL1"
	recordHead = 24
)

var (
	order      = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// ErrFull means that the journal has no room for a batch. Nothing was written.
var ErrFull = errors.New("the journal is full")

// Key selects the records that have not been moved yet. The owner stores Next in the same transaction as their entries.
type Key struct{ File, Generation uint64 }

// Next returns the key that makes all present records obsolete.
func (k Key) Next() Key { return Key{k.File, k.Generation + 1} }

// Encode serializes k with a checksum.
func (k Key) Encode() []byte {
	return seal(order.AppendUint64(order.AppendUint64(nil, k.File), k.Generation))
}

// DecodeKey returns the zero Key, which matches no file, if b is missing or damaged.
func DecodeKey(b []byte) Key {
	if len(b) != 16+crc32.Size || !sealed(b) {
		return Key{}
	}
	return Key{order.Uint64(b), order.Uint64(b[8:])}
}

func seal(b []byte) []byte { return order.AppendUint32(b, crc32.Checksum(b, castagnoli)) }

func sealed(b []byte) bool {
	n := len(b) - crc32.Size
	return crc32.Checksum(b[:n], castagnoli) == order.Uint32(b[n:])
}

// File is an open journal file. Sync makes all writes durable.
type File interface {
	io.WriterAt
	io.Closer
	Sync() error
}

// Writer appends records. It is not safe for concurrent use.
type Writer struct {
	file   File
	key    Key
	offset int
	buf    []byte
}

// Create formats an empty file. The caller must store the writer's Key before the first Append.
func Create(file File) (*Writer, error) {
	w := &Writer{file: file, key: Key{File: rand.Uint64() | 1}, offset: PageSize}
	page := make([]byte, PageSize)
	seal(order.AppendUint64(append(page[:0], magic...), w.key.File))
	// After one large write, Linux would cache the file in large units, and treat a whole unit as changed by each append.
	for offset := int64(0); offset < Size; offset += PageSize {
		if _, err := file.WriteAt(page, offset); err != nil {
			return nil, err
		}
		clear(page)
	}
	return w, file.Sync()
}

// Key returns the key of the records that Append writes.
func (w *Writer) Key() Key { return w.key }

// Rewind starts again at the beginning of the file. The caller must have stored Key().Next().
func (w *Writer) Rewind() { w.key, w.offset = w.key.Next(), PageSize }

// ClearObsolete writes zeros over the records from before the last Rewind.
func (w *Writer) ClearObsolete() error {
	page := make([]byte, PageSize)
	for offset := w.offset; offset < Size; offset += PageSize {
		if _, err := w.file.WriteAt(page, int64(offset)); err != nil {
			return err
		}
	}
	return w.file.Sync()
}

// Close closes the file.
func (w *Writer) Close() error { return w.file.Close() }

// Append makes consecutive entries durable, either all or none. It may be repeated after a failed write, but not after a failed sync.
func (w *Writer) Append(first uint64, entries [][]byte) error {
	size := recordHead + binary.MaxVarintLen64 + crc32.Size
	for _, entry := range entries {
		size += binary.MaxVarintLen32 + len(entry)
	}
	if size > min(maxRecord, Size-w.offset) {
		return ErrFull
	}
	b := order.AppendUint64(order.AppendUint64(w.buf[:0], w.key.File), w.key.Generation)
	b = order.AppendUint32(order.AppendUint32(b, uint32(w.offset)), 0)
	b = binary.AppendUvarint(b, first)
	for _, entry := range entries {
		b = wire.AppendBytes(b, entry)
	}
	order.PutUint32(b[recordHead-4:], uint32(len(b)-recordHead))
	b = seal(b)
	w.buf = append(b, make([]byte, padded(len(b))-len(b))...) // the kernel need not read a page that is replaced in full
	if _, err := w.file.WriteAt(w.buf, int64(w.offset)); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}
	w.offset += len(w.buf)
	return nil
}

func padded(n int) int { return (n + PageSize - 1) / PageSize * PageSize }

// Entry is an entry of the log, in its owner's encoding.
type Entry struct {
	Index uint64
	Data  []byte
}

// Read returns the entries that key selects in the content of a file. They alias content. If required is false, the owner has closed
// the journal, so the file may be empty or partly created.
//
// An invalid last record is the result of an interrupted write, which was never acknowledged, and is ignored. An invalid record before
// a valid one is damage. Read then returns the entries of all valid records along with the error.
func Read(content []byte, key Key, required bool) (entries []Entry, err error) {
	const headerSize = len(magic) + 8 + crc32.Size
	file := key.File
	if len(content) >= headerSize && string(content[:len(magic)]) == magic && sealed(content[:headerSize]) {
		file = order.Uint64(content[len(magic):])
	} else if required {
		err = errors.New("no valid header")
	}
	if required && file != key.File {
		return nil, errors.New("it belongs to another copy of the log")
	}
	expected := PageSize
	for offset := PageSize; offset < len(content); offset += PageSize {
		generation, batch, size := readRecord(content[offset:], file, offset)
		switch {
		case size == 0 || file == key.File && generation < key.Generation:
			continue
		case file != key.File || generation > key.Generation:
			return entries, errors.New("it is newer than the log that it continues")
		case offset != expected && err == nil:
			err = fmt.Errorf("the record at byte %d is invalid, but a later one is valid", expected)
		}
		entries, expected = append(entries, batch...), offset+size
		offset = expected - PageSize
	}
	return entries, err
}

// readRecord returns the size 0 unless b begins with a valid record.
func readRecord(b []byte, file uint64, offset int) (generation uint64, entries []Entry, size int) {
	if len(b) < recordHead || order.Uint64(b) != file || order.Uint32(b[16:]) != uint32(offset) {
		return 0, nil, 0
	}
	end := recordHead + int(min(order.Uint32(b[20:]), Size))
	if end+crc32.Size > len(b) || !sealed(b[:end+crc32.Size]) {
		return 0, nil, 0
	}
	body := wire.Reader{Rest: b[recordHead:end]}
	for index := body.Uvarint(); body.Err == nil && len(body.Rest) > 0; index++ {
		entries = append(entries, Entry{index, body.Bytes(len(body.Rest))})
	}
	if body.Err != nil {
		return 0, nil, 0
	}
	return order.Uint64(b[8:]), entries, padded(end + crc32.Size)
}
