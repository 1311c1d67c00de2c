package ws

import (
	"bytes"
	"sync"
)

// pooledFrames is the capacity of the lists that queues borrow while several frames wait. Longer lists are allocated.
const pooledFrames = 64

var frameListPool = sync.Pool{New: func() any { return new([pooledFrames][]byte) }}

// frameQueue is the list of frames that wait to be written to one connection. It does no locking and no I/O.
type frameQueue struct {
	inline  [1][]byte // avoids an allocation while only one frame waits
	frames  [][]byte
	partial []byte // the unwritten end of the last write; it precedes frames
	bytes   int    // queued or being written
}

func (q *frameQueue) push(frame []byte) {
	if len(q.frames) == cap(q.frames) {
		q.grow()
	}
	q.frames = append(q.frames, frame)
	q.bytes += len(frame)
}

// grow makes room for another frame.
func (q *frameQueue) grow() {
	var longer [][]byte
	switch n := len(q.frames); n {
	case 0:
		longer = q.inline[:0]
	case len(q.inline):
		longer = frameListPool.Get().(*[pooledFrames][]byte)[:0]
	default:
		longer = make([][]byte, 0, 2*n)
	}
	longer = append(longer, q.frames...)
	q.reset()
	q.frames = longer
}

// prepend puts a frame before all others whose writing has not begun.
func (q *frameQueue) prepend(frame []byte) {
	q.push(frame)
	copy(q.frames[1:], q.frames)
	q.frames[0] = frame
}

// pop removes and returns the bytes of the next write, or nil. The result may be in the scratch buffer of b.
func (q *frameQueue) pop(b *Batch) []byte {
	if q.partial != nil {
		buf := q.partial
		q.partial, b.joined = nil, false
		return buf
	}
	if len(q.frames) == 0 {
		return nil
	}
	buf, taken := b.join(q.frames)
	if taken == len(q.frames) {
		q.reset()
		return buf
	}
	left := copy(q.frames, q.frames[taken:])
	clear(q.frames[left:])
	q.frames = q.frames[:left]
	return buf
}

// unpop puts back the end of what pop returned last.
func (q *frameQueue) unpop(b *Batch, rest []byte) {
	if b.joined {
		rest = bytes.Clone(rest)
	}
	q.partial = rest
}

// discard drops the frames whose writing has not begun.
func (q *frameQueue) discard() {
	for _, frame := range q.frames {
		q.bytes -= len(frame)
	}
	q.reset()
}

func (q *frameQueue) reset() {
	clear(q.frames)
	if cap(q.frames) == pooledFrames {
		frameListPool.Put((*[pooledFrames][]byte)(q.frames[:pooledFrames]))
	}
	q.frames = nil
}
