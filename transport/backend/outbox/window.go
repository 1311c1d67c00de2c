package outbox

import "time"

const (
	minWindowBytes, maxWindowBytes = 64 << 10, 2 << 20
	// Batches of rows up to smallRowBytes are bounded by their number. After a larger row, the next measuredReads add up the sizes instead.
	smallRowBytes, measuredReads = 512, 8
	// transferTime is how long reading a batch should take.
	transferTime = time.Second
)

// window is the size of a partition's next batch. Like a congestion window, it grows while batches are full and fast. It shrinks to what
// the link can carry and a round can execute, because rows that are read and not executed have to be read again.
type window struct {
	rows, bytes int
	maxRows     int
	measured    int // how many more reads add up the sizes
}

func newWindow(maxRows int) window {
	return window{rows: min(maxRows, 100), bytes: minWindowBytes, maxRows: maxRows}
}

// transferred adapts the bytes to a read. full means that they have limited it.
func (w *window) transferred(bytes int, took time.Duration, full bool) {
	switch {
	case took > transferTime:
		w.bytes = max(int(float64(bytes)*transferTime.Seconds()/took.Seconds()), minWindowBytes)
	case full && took < transferTime/4:
		w.bytes = min(4*w.bytes, maxWindowBytes)
	case full && took < transferTime/2:
		w.bytes = min(2*w.bytes, maxWindowBytes)
	}
}

// executed adapts the rows to a round.
func (w *window) executed(read, done int, took time.Duration) {
	switch {
	case done < read:
		w.rows = max(done, 1)
	case read == w.rows && took < roundTime/2:
		w.rows = min(2*w.rows, w.maxRows)
	}
}
