package disk

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/cluster/wire"
)

// A stored entry is
//
//	CRC-32C of the rest (4 bytes, little endian), version, type, uvarint term, varint time appended (unix ns, 0: none),
//	uvarint length, extensions, data
const logEntryVersion = 1

// logEntryHead is the most that an entry takes beside its extensions and data.
const logEntryHead = 6 + 3*binary.MaxVarintLen64

func appendLogEntry(dst []byte, l *raft.Log) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0, logEntryVersion, byte(l.Type))
	dst = binary.AppendUvarint(dst, l.Term)
	var ns int64
	if !l.AppendedAt.IsZero() {
		ns = l.AppendedAt.UnixNano()
	}
	dst = binary.AppendVarint(dst, ns)
	dst = wire.AppendBytes(dst, l.Extensions)
	dst = append(dst, l.Data...)
	binary.LittleEndian.PutUint32(dst[start:], crc32.Checksum(dst[start+4:], castagnoli))
	return dst
}

// decodeLogEntry fills in l, whose bytes alias b.
func decodeLogEntry(b []byte, index uint64, l *raft.Log) error {
	if len(b) < 6 {
		return fmt.Errorf("entry %d: %w", index, wire.ErrShort)
	}
	if got, want := crc32.Checksum(b[4:], castagnoli), binary.LittleEndian.Uint32(b); got != want {
		return fmt.Errorf("entry %d: checksum %08x, want %08x", index, got, want)
	}
	d := wire.Reader{Rest: b[4:]}
	if v := d.Byte(); v != logEntryVersion {
		return fmt.Errorf("entry %d: unknown version %d", index, v)
	}
	*l = raft.Log{Index: index, Type: raft.LogType(d.Byte()), Term: d.Uvarint()}
	if ns := d.Varint(); ns != 0 {
		l.AppendedAt = time.Unix(0, ns)
	}
	if ext := d.Bytes(len(d.Rest)); len(ext) > 0 {
		l.Extensions = ext
	}
	l.Data = d.Rest
	if d.Err != nil {
		return fmt.Errorf("entry %d: %w", index, d.Err)
	}
	return nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// AppendChecksum appends the CRC-32C of b, for values that the stable store would keep without a checksum.
func AppendChecksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// CutChecksum verifies and removes what AppendChecksum added.
func CutChecksum(b []byte) (body []byte, ok bool) {
	n := len(b) - crc32.Size
	if n < 0 || crc32.Checksum(b[:n], castagnoli) != binary.BigEndian.Uint32(b[n:]) {
		return nil, false
	}
	return b[:n], true
}
