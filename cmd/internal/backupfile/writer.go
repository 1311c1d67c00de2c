// Package backupfile reads and writes the archive of innkeeper backup, in one pass and with constant memory.
//
// An archive is a magic string followed by chunks: those of the partition log's backup, those of the stored messages if there are any,
// and one with the manifest. A chunk is
//
//	kind (1 byte), length (4 bytes, big-endian), payload, CRC-32C (4 bytes, big-endian)
//
// Each CRC continues the previous one, so a reader notices a missing, repeated or moved chunk before it returns its payload. The manifest
// has the SHA-256 of all payloads, and proves that the archive is complete.
package backupfile

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"hash"
	"hash/crc32"
	"io"
	"slices"
)

const (
	magic       = "innkeeper archive 1\n"
	headerBytes = 5
	maxPayload  = 256 << 10
)

// Section is the kind of a chunk.
type Section byte

// The sections, in their order in an archive.
const (
	State Section = 1 + iota
	Messages
	manifestSection
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// manifest is JSON, so that later versions can add fields.
type manifest struct {
	SHA256 []byte `json:"sha256"`
}

// Writer writes an archive.
type Writer struct {
	to      io.Writer
	pending []byte // what the next write begins with
	crc     uint32
	sum     hash.Hash
}

// NewWriter returns a Writer. It writes nothing before the first chunk.
func NewWriter(to io.Writer) *Writer {
	return &Writer{to: to, pending: []byte(magic), sum: sha256.New()}
}

// Section returns the writer for a section. Each write becomes at least one chunk.
func (w *Writer) Section(kind Section) io.Writer { return sectionWriter{w, kind} }

// Close writes the manifest. Do not call it after an error, so that readers refuse the archive.
func (w *Writer) Close() error {
	text, _ := json.Marshal(manifest{w.sum.Sum(nil)}) // plain data
	return w.writeChunk(manifestSection, text)
}

func (w *Writer) writeChunk(kind Section, payload []byte) error {
	start := len(w.pending)
	b := append(binary.BigEndian.AppendUint32(append(w.pending, byte(kind)), uint32(len(payload))), payload...)
	w.crc = crc32.Update(w.crc, castagnoli, b[start:])
	w.sum.Write(payload)
	b = binary.BigEndian.AppendUint32(b, w.crc)
	w.pending = b[:0]
	_, err := w.to.Write(b)
	return err
}

type sectionWriter struct {
	archive *Writer
	kind    Section
}

func (s sectionWriter) Write(p []byte) (n int, err error) {
	for payload := range slices.Chunk(p, maxPayload) {
		if err := s.archive.writeChunk(s.kind, payload); err != nil {
			return n, err
		}
		n += len(payload)
	}
	return n, nil
}
