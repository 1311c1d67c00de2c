package aged

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"

	"innkeeper/raftstore"
	"innkeeper/transport/billing/meter"
)

// This file encodes the formats of release 0.6. It does not use the meter's encoders, so its output stays the same when they change.

const (
	blockBytes, blockBytesMax = 180 << 10, 240 << 10

	// The numbers under which a row stores other values among its counters.
	channelsPeakAt, connectionsPeakAt, compositionPiece, seriesPiece = 100, 101, 126, 127
	// The flags of a series.
	dormant, hasQuarter = 2, 4
)

func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	return append(appendNumbers(dst, int64(len(text))), text...)
}

// appendRow encodes a row, optionally with the explanation of its peak and with the further fields of a series.
func appendRow(dst []byte, r *meter.Row, explained bool, series []byte) []byte {
	dst = appendNumbers(dst, 1, r.Samples, r.Ms, r.Channels.Min, r.Channels.Peak, r.Channels.Area, r.Connections.Min, r.Connections.Peak, r.Connections.Area, 0)
	count := len(dst) - 1
	add := func(number int, value uint64) {
		dst[count]++
		dst = binary.AppendUvarint(append(dst, byte(number)), value)
	}
	attach := func(number int, content []byte) {
		for piece := range slices.Chunk(append(content, 1), 7) {
			var padded [8]byte
			copy(padded[:], piece)
			add(number, binary.LittleEndian.Uint64(padded[:]))
		}
	}
	for i, value := range r.Counters {
		if value != 0 {
			add(i, value)
		}
	}
	add(channelsPeakAt, uint64(r.ChannelsPeakAt))
	add(connectionsPeakAt, uint64(r.ConnectionsPeakAt))
	if explained && r.Channels.Peak > 0 {
		attach(compositionPiece, appendNumbers(appendText([]byte{1, 0}, "room:"), r.Channels.Peak, r.Channels.Min))
	}
	if series != nil {
		attach(seriesPiece, series)
	}
	return dst
}

// stateRows encodes the running intervals. All series are dormant.
func stateRows(tenants []tenant, atMs int64) (rows []raftstore.Put) {
	chunks, suffix := 16, ""
	for chunks < 256 && len(tenants) > 100*chunks {
		chunks *= 4
		suffix = fmt.Sprintf("/%x", chunks)
	}
	bodies, counts := make([][]byte, chunks), make([]int64, chunks)
	for i := range tenants {
		t := &tenants[i]
		for n, account := range [...]string{t.series[1], "*"} {
			chunk := xxhash.Sum64String(t.series[n]) % uint64(chunks)
			body := appendNumbers(appendText(bodies[chunk], t.series[n]), atMs, 0, 0)
			for u := range meter.Month {
				body = appendRow(body, &t.running[u], true, nil)
			}
			fields := appendRow(appendText(appendText([]byte{dormant | hasQuarter}, account), ""), &t.quarter, false, nil)
			bodies[chunk] = append(appendRow(body, &t.running[meter.Month], true, fields), 0)
			counts[chunk]++
		}
	}
	for i, body := range bodies {
		key := fmt.Sprintf("%02x/%016x%s", i, Term, suffix)
		rows = append(rows, raftstore.Put{Table: meter.TableState, Key: key, Value: append(appendNumbers(nil, 1, counts[i]), body...)})
	}
	return rows
}

// blockWriter collects the records of one window per unit, and writes them as files. It keeps its first error.
type blockWriter struct {
	history    *History
	dir        string
	nowMs      int64
	compressor *zstd.Encoder
	frames     bool // see Options.Frames
	windows    [numUnits]window
	value      []byte
	err        error
}

type window struct {
	start, last int64
	bytes       int
	records     map[string][]byte // by series
}

func newBlockWriter(h *History, dir string, nowMs int64) *blockWriter {
	b := &blockWriter{history: h, dir: dir, nowMs: nowMs}
	b.compressor, b.err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(256<<10), zstd.WithEncoderLevel(zstd.SpeedFastest))
	for u := range b.windows {
		b.windows[u].records = map[string][]byte{}
	}
	return b
}

func (b *blockWriter) add(u meter.Unit, start int64, series [2]string, row *meter.Row, explained bool) {
	if row.Samples == 0 {
		return
	}
	w := &b.windows[u]
	if first := start - start%u.Window().Milliseconds(); first != w.start {
		b.flush(u)
		w.start = first
	}
	b.value = appendRow(b.value[:0], row, explained, nil)
	for _, name := range series {
		records, label := w.records[name], ""
		if len(records) == 0 {
			label = name
		}
		w.records[name] = appendText(appendNumbers(appendText(records, label), (start-w.start)/minuteMs, Term), b.value)
		w.last, w.bytes = max(w.last, start), w.bytes+len(b.value)+4
	}
}

func (b *blockWriter) flush(u meter.Unit) {
	w := &b.windows[u]
	buckets := make([][]byte, w.bytes/blockBytes+1)
	for _, name := range slices.Sorted(maps.Keys(w.records)) {
		i := int(xxhash.Sum64String(name) % uint64(len(buckets)))
		if len(buckets[i]) > blockBytesMax {
			b.write(u, buckets, i)
		}
		buckets[i] = append(buckets[i], w.records[name]...)
		w.records[name] = w.records[name][:0]
	}
	for i := range buckets {
		b.write(u, buckets, i)
	}
	w.bytes = 0
}

// write saves and empties a bucket.
func (b *blockWriter) write(u meter.Unit, buckets [][]byte, i int) {
	w, h, records := &b.windows[u], b.history, buckets[i]
	buckets[i] = nil
	file := meter.BlockFile{ExpireMs: w.last + meter.DefaultRetention[u].Milliseconds()}
	if len(records) == 0 || file.ExpireMs <= b.nowMs {
		return
	}
	content := b.compress(records)
	file.Sum = sha256.Sum256(content)
	h.Files, h.FileBytes = h.Files+1, h.FileBytes+int64(len(content))
	h.UnitBytes[u] += int64(len(content))
	key := fmt.Sprintf("%d/%013d/%016x/%x/%x/%x/%d", int(u), w.start, Term, len(buckets), i, h.Files, file.ExpireMs)
	h.Rows = append(h.Rows, raftstore.Put{Table: meter.TableBlocks, Key: key, Value: file.Reference(), ExpireMs: file.ExpireMs})
	b.err = cmp.Or(b.err, os.WriteFile(filepath.Join(b.dir, file.Name()), content, 0o600))
}

func (b *blockWriter) compress(records []byte) []byte {
	if b.frames {
		return meter.CompressBlock(records)
	}
	return b.compressor.EncodeAll(records, []byte{'b'})
}
