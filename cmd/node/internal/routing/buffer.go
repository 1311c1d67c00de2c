package routing

import "sync"

// pooledBytesMax is the capacity above which a buffer is left to the garbage collector. It is enough for the frames of a new replica.
const pooledBytesMax = 512 << 10

// buffer holds a frame while it is encoded. The link copies the frame, so the buffer can be reused after the send.
type buffer struct{ bytes []byte }

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// newBuffer returns a buffer that contains an envelope.
func newBuffer(e envelope) *buffer {
	b := buffers.Get().(*buffer)
	b.bytes = e.append(b.bytes[:0])
	return b
}

// release makes the buffer available for another frame.
func (b *buffer) release() {
	if cap(b.bytes) <= pooledBytesMax {
		buffers.Put(b)
	}
}
