package replication

import "sync"

const (
	// windowBytes is how much backlog of a stream may be unconfirmed. The window is measured in bytes because each channel needs its own
	// frames: a window of a few frames would transfer only a few channels per round trip, which is too slow between regions.
	windowBytes = 4 * BatchBytes
	// congestedBytes admits one full frame, or several small ones.
	congestedBytes = BatchBytes / 2
	// windowFrames limits the number of small frames.
	windowFrames = 512
)

// window is the sliding window for the backlog frames of a stream. It is safe for concurrent use.
type window struct {
	mu    sync.Mutex
	sizes []int // of the unconfirmed frames, oldest first
	bytes int   // their sum
}

// add records a frame. Call it before sending, so that it precedes the confirmation.
func (w *window) add(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sizes, w.bytes = append(w.sizes, bytes), w.bytes+bytes
}

// confirm removes the oldest frame.
func (w *window) confirm() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.sizes) > 0 {
		w.sizes, w.bytes = w.sizes[1:], w.bytes-w.sizes[0]
	}
}

// open reports whether more may be sent. On a congested link the window has one batch, so that live publishes do not queue behind it.
func (w *window) open(congested bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := windowBytes
	if congested {
		limit = congestedBytes
	}
	return w.bytes < limit && len(w.sizes) < windowFrames
}
