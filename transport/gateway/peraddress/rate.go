package peraddress

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	rows  = 2
	cells = 1 << 14 // per row
)

// Rate bounds how often something is done for the same key. Make one with NewRate.
type Rate struct {
	seed  maphash.Seed
	start time.Time

	mu sync.Mutex
	// busy is until when a cell's bucket is filled up again (the theoretical arrival time of GCRA), since start. Guarded by mu.
	busy [rows][cells]time.Duration
}

// NewRate returns a Rate that has seen nothing.
func NewRate() *Rate { return &Rate{seed: maphash.MakeSeed(), start: time.Now()} }

// Take counts one, which is allowed every so often and burst times at once. If that is too many it counts nothing and says when
// the next one is allowed.
func (r *Rate) Take(key any, now time.Time, every time.Duration, burst int) (wait time.Duration) {
	cell := r.cellsOf(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	at := now.Sub(r.start)
	until := max(r.least(cell), at) + every
	if wait = until - at - time.Duration(burst)*every; wait > 0 {
		return wait
	}
	for row, i := range cell {
		r.busy[row][i] = max(r.busy[row][i], until) // no more than this key has used: others are in the cell
	}
	return 0
}

// Wait says when the next one is allowed, 0 for now, and counts nothing.
func (r *Rate) Wait(key any, now time.Time, every time.Duration, burst int) time.Duration {
	cell := r.cellsOf(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	at := now.Sub(r.start)
	return max(max(r.least(cell), at)+every-at-time.Duration(burst)*every, 0)
}

func (r *Rate) cellsOf(key any) (cell [rows]int) {
	h := maphash.Comparable(r.seed, key)
	for row := range cell {
		cell[row] = int(h % cells)
		h /= cells
	}
	return cell
}

// least is the estimate of the sketch. mu is held.
func (r *Rate) least(cell [rows]int) time.Duration {
	least := r.busy[0][cell[0]]
	for row := 1; row < rows; row++ {
		least = min(least, r.busy[row][cell[row]])
	}
	return least
}
