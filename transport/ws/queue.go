package ws

import "bytes"

// maxIdleFrames is the slice capacity that an empty queue may keep.
const maxIdleFrames = 16

// frameQueue is the list of frames that wait to be written to one connection. It does no locking and no I/O.
type frameQueue struct {
	inline  [1][]byte // avoids an allocation while only one frame waits
	frames  [][]byte
	partial []byte // the unwritten end of the last write; it precedes frames
	bytes   int    // queued or being written
}

func (q *frameQueue) push(frame []byte) {
	if q.frames == nil {
		q.frames = q.inline[:0]
	}
	q.frames = append(q.frames, frame)
	q.bytes += len(frame)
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
	if cap(q.frames) > maxIdleFrames {
		q.frames = nil
	} else {
		q.frames = q.frames[:0]
	}
}
