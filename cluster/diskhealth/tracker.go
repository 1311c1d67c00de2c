package diskhealth

import (
	"sync"
	"time"
)

// Tracker times the writes to a node's disk. The zero value is ready to use, and all methods are safe for concurrent use.
type Tracker struct {
	mu       sync.Mutex
	pending  map[*operation]struct{}
	slowest  time.Duration // of the writes that completed since the last sample
	noSpace  int           // writes that wait for free space
	writes   uint64
	duration time.Duration // sum over writes
}

// operation is a write in progress.
type operation struct {
	began   time.Time
	samples int // taken since it began
	bulk    bool
}

// age counts only the time in which the process ran: while a process is paused or starved of CPU it takes no samples.
func (o *operation) age() time.Duration {
	return min(time.Since(o.began), time.Duration(o.samples+1)*tick)
}

// BeginWrite starts timing a small synced write. The caller calls done when the write has returned.
func (t *Tracker) BeginWrite() (done func()) { return t.begin(false) }

// BeginBulk notes an operation that may take long on a healthy disk, such as writing a snapshot. Its duration is not held against
// the disk, but the monitor tests the disk while it lasts.
func (t *Tracker) BeginBulk() (done func()) { return t.begin(true) }

func (t *Tracker) begin(bulk bool) (done func()) {
	o := &operation{began: time.Now(), bulk: bulk}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending == nil {
		t.pending = map[*operation]struct{}{}
	}
	t.pending[o] = struct{}{}
	return func() { t.end(o) }
}

func (t *Tracker) end(o *operation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pending, o)
	if !o.bulk {
		t.slowest = max(t.slowest, o.age())
		t.writes++
		t.duration += time.Since(o.began)
	}
}

// BeginSpaceWait notes that a pending write failed because the disk is full, and is being retried.
func (t *Tracker) BeginSpaceWait() (done func()) {
	add := func(n int) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.noSpace += n
	}
	add(1)
	return func() { add(-1) }
}

// totals returns the number of completed writes and their total duration.
func (t *Tracker) totals() (writes uint64, duration time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.writes, t.duration
}

// sample is what a disk did during one tick.
type sample struct {
	pending   time.Duration // age of the oldest write in progress
	completed time.Duration // duration of the slowest write that completed
	bulk      time.Duration // age of the oldest bulk operation in progress
	noSpace   bool          // a write waits for free space
	space     Space
}

// sample is called once per tick.
func (t *Tracker) sample() sample {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := sample{completed: t.slowest, noSpace: t.noSpace > 0}
	t.slowest = 0
	for o := range t.pending {
		if o.bulk {
			s.bulk = max(s.bulk, o.age())
		} else {
			s.pending = max(s.pending, o.age())
		}
		o.samples++
	}
	return s
}
