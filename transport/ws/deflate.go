package ws

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/flate"
)

// Compression configures permessage-deflate (RFC 7692). The zero value disables it.
//
// Both directions run without context takeover: each message is a DEFLATE stream of its own. Connections can therefore share a
// compressed frame, and keep no compression state between messages.
type Compression struct {
	Enabled bool
	Level   int // as in compress/flate; a value out of range selects the nearest valid level
	MinSize int // shorter messages are sent uncompressed
	// MaxDecompressed, if set, is a separate limit for the content of a compressed message from a client. By default, the limit for
	// messages applies to the content.
	MaxDecompressed int
}

const (
	// syncMarker ends a flushed DEFLATE stream. Senders remove it, and receivers restore it (RFC 7692, section 7.2).
	syncMarker = "\x00\x00\xff\xff"
	// streamEnd follows a received message. After the marker comes an empty final block, at which the decompressor reports EOF.
	streamEnd = syncMarker + "\x01" + syncMarker

	windowSize = 32 << 10
	// maxFinalBlocks bounds the work for one message, because continuing after a final block copies the window.
	maxFinalBlocks = 1024
)

// deflater is a compressor with its output buffer. It takes up to a megabyte, and is used for one call at a time.
type deflater struct {
	w   *flate.Writer
	buf []byte
}

var deflaterPools [flate.BestCompression - flate.HuffmanOnly + 1]sync.Pool // by level

func (d *deflater) Write(p []byte) (int, error) {
	d.buf = append(d.buf, p...)
	return len(p), nil
}

// Compress converts the result of Batch.Frame or Batch.FrameLines, with Text or Binary framing, for connections that have negotiated
// compression. A message stays as it is if it is shorter than MinSize or would not shrink. frames is not modified.
func (c Compression) Compress(frames []byte) []byte {
	if !c.Enabled || len(frames) <= c.MinSize {
		return frames
	}
	level := min(max(c.Level, flate.HuffmanOnly), flate.BestCompression)
	pool := &deflaterPools[level-flate.HuffmanOnly]
	d, _ := pool.Get().(*deflater)
	if d == nil {
		d = new(deflater)
		d.w, _ = flate.NewWriter(d, level) // fails only for an invalid level
	}
	var out []byte
	for len(frames) > 0 {
		frame, payload := firstServerFrame(frames)
		frames = frames[len(frame):]
		if len(payload) >= c.MinSize {
			frame = d.compress(frame, payload)
		}
		out = append(out, frame...)
	}
	if cap(d.buf) > maxPooledMessage {
		d.buf = nil
	}
	pool.Put(d)
	return out
}

// compress returns the shorter one of frame and its compressed form, which is valid until the next call.
func (d *deflater) compress(frame, payload []byte) []byte {
	d.buf = reserveHeader(d.buf)
	d.w.Reset(d)
	d.w.Write(payload) // cannot fail, because d.Write does not
	d.w.Flush()
	compressed := writeHeader(d.buf[:len(d.buf)-len(syncMarker)], Text)
	if len(compressed) >= len(frame) {
		return frame
	}
	compressed[0] = frame[0] | compressedBit
	return compressed
}

// firstServerFrame returns the frame at the start of b, which writeHeader has produced, and its payload.
func firstServerFrame(b []byte) (frame, payload []byte) {
	head, size := 2, int(b[1])
	switch size {
	case 126:
		head, size = 4, int(binary.BigEndian.Uint16(b[2:]))
	case 127:
		head, size = 10, int(binary.BigEndian.Uint64(b[2:]))
	}
	return b[:head+size], b[head : head+size]
}

// maxDeflatedSize bounds the compressed size of a message of at most limit bytes. Incompressible data grows by an eighth in the
// worst case, which is a fixed Huffman code.
func maxDeflatedSize(limit int) int { return limit + limit/8 + 64 }

// inflater is a decompressor with its source.
type inflater struct {
	r   io.Reader
	src bytes.Reader
}

var inflaterPool = sync.Pool{New: func() any {
	f := new(inflater)
	f.r = flate.NewReader(&f.src)
	return f
}}

var (
	errInvalidDeflate     = &ProtocolError{StatusInvalidPayload, "a compressed message is not a valid, self-contained DEFLATE stream"}
	errTooManyFinalBlocks = &ProtocolError{StatusInvalidPayload, "a compressed message has more than 1024 blocks with BFINAL set"}
)

// inflate replaces the compressed message in b[start:] with its content. It returns ErrExpandsTooMuch as soon as that exceeds limit.
func inflate(b []byte, start, limit int) ([]byte, error) {
	if len(b) == start {
		return b, nil
	}
	b = append(b, streamEnd...)
	f := inflaterPool.Get().(*inflater)
	defer func() {
		f.src.Reset(nil)
		inflaterPool.Put(f)
	}()
	f.src.Reset(b[start:])
	err := f.r.(flate.Resetter).Reset(&f.src, nil)
	content := len(b) // the output follows the input in the same buffer
	for restarts := 0; err == nil; {
		if len(b) == cap(b) {
			b = slices.Grow(b, min(len(b), content+limit+1-len(b)))
		}
		var n int
		n, err = f.r.Read(b[len(b):min(cap(b), content+limit+1)])
		if b = b[:len(b)+n]; len(b)-content > limit {
			return b[:start], ErrExpandsTooMuch
		}
		// More blocks may follow a final one at the next byte boundary, and refer to the same window (RFC 7692, section 7.2.1).
		if err == io.EOF && f.src.Len() > len(streamEnd)+1 {
			if restarts++; restarts > maxFinalBlocks {
				return b[:start], errTooManyFinalBlocks
			}
			err = f.r.(flate.Resetter).Reset(&f.src, b[max(content, len(b)-windowSize):])
		}
	}
	// A client may end its stream with a final block, followed by one byte of padding (RFC 7692, section 7.2.3.4).
	if unread := f.src.Len(); err != io.EOF || unread != 0 && unread != len(streamEnd) && unread != len(streamEnd)+1 {
		return b[:start], errInvalidDeflate
	}
	return append(b[:start], b[content:]...), nil
}
