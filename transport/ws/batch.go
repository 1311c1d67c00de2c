package ws

import (
	"bytes"
	"math"
	"sync"

	"innkeeper/cluster/rawsocket"
)

// maxWriteBytes bounds a write that joins several frames. Longer writes gain nothing, since the cost is in the system call.
const maxWriteBytes = 64 << 10

// Batch coalesces writes: it queues frames in any number of outboxes, and Flush then writes to each of them once. It also holds the
// buffers for encoding and writing. The zero value is ready. A Batch is not safe for concurrent use.
type Batch struct {
	dirty   []*Outbox
	flushed int    // the leading entries of dirty that have been written
	encoded []byte // reused by Buffer and Frame
	scratch []byte // joined frames; allocated on first use
	joined  bool   // the result of the last join is in scratch
	records []byte // reused by tlsSocket
	raw     rawsocket.Writer
}

var batchPool = sync.Pool{New: func() any { return new(Batch) }}

// GetBatch returns a pooled Batch, for goroutines that write only occasionally.
func GetBatch() *Batch { return batchPool.Get().(*Batch) }

// Release flushes a Batch from GetBatch and returns it to the pool.
func (b *Batch) Release() {
	b.Flush()
	batchPool.Put(b)
}

// Buffer returns a reused buffer. Append one message to it and pass the result to Frame.
func (b *Batch) Buffer() []byte { return reserveHeader(b.encoded) }

// Frame returns a framed copy of the message that was appended to the result of Buffer, or nil if nothing was appended.
func (b *Batch) Frame(buf []byte, framing Framing) []byte {
	if b.encoded = buf; len(buf) == maxServerHeader {
		return nil
	}
	return bytes.Clone(writeHeader(buf, framing))
}

// FrameLines is Frame for a buffer with one message per line. It returns their frames, concatenated, and skips empty lines.
func (b *Batch) FrameLines(buf []byte, framing Framing) []byte {
	lines := buf[maxServerHeader:]
	if bytes.IndexByte(lines, '\n') < 0 {
		return b.Frame(buf, framing)
	}
	b.encoded = buf
	var frames []byte
	for start := maxServerHeader; start < len(buf); {
		line, _, _ := bytes.Cut(buf[start:], []byte{'\n'})
		if len(line) > 0 { // the header overwrites the end of the previous line, which has been copied
			frames = append(frames, writeHeader(buf[start-maxServerHeader:start+len(line)], framing)...)
		}
		start += len(line) + 1
	}
	return frames
}

// Send queues a frame, which is written by the next Flush at the latest. An empty frame is ignored.
func (b *Batch) Send(o *Outbox, frame []byte) { b.Settle(o, o.Append(frame)) }

// Settle acts on the outcome of Outbox.Append or Outbox.Offer. It may call the outbox's owner.
func (b *Batch) Settle(o *Outbox, outcome Outcome) {
	switch outcome {
	case flushSoon:
		b.dirty = append(b.dirty, o)
	case flushNow:
		o.flush(b)
	case overflow:
		o.owner.Overflowed()
	}
}

// Flush writes the queued frames without blocking.
func (b *Batch) Flush() { b.FlushSome(math.MaxInt) }

// FlushSome is Flush for the n outboxes that have waited longest. It reports whether others are left.
func (b *Batch) FlushSome(n int) (more bool) {
	for ; n > 0 && b.flushed < len(b.dirty); n-- {
		o := b.dirty[b.flushed]
		b.dirty[b.flushed] = nil
		b.flushed++
		o.flush(b)
	}
	if b.flushed < len(b.dirty) {
		return true
	}
	b.dirty, b.flushed = b.dirty[:0], 0
	return false
}

// join returns the leading frames that fit into one write, and their number. Several frames are copied into the scratch buffer, which
// is valid until the next call; a single frame is returned as it is.
func (b *Batch) join(frames [][]byte) (buf []byte, taken int) {
	total := len(frames[0])
	taken = 1
	for taken < len(frames) && total+len(frames[taken]) <= maxWriteBytes {
		total += len(frames[taken])
		taken++
	}
	if b.joined = taken > 1; !b.joined {
		return frames[0], 1
	}
	if b.scratch == nil {
		b.scratch = make([]byte, 0, maxWriteBytes)
	}
	buf = b.scratch[:0]
	for _, frame := range frames[:taken] {
		buf = append(buf, frame...)
	}
	return buf, taken
}
