package statement

import (
	"cmp"
	"sync"
	"time"
)

// tolerableDelay exceeds a failover, several retries, and the time to issue the statements of a large cluster.
const tolerableDelay = 5 * time.Minute

// Delay tracks for how long the statements of an Issuer have been due. The zero value is ready, and it is safe for concurrent use.
type Delay struct {
	mu    sync.Mutex
	since time.Time // zero while nothing is due
	cause string
}

// begin starts the delay, unless it is already running.
func (d *Delay) begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since.IsZero() {
		d.since = time.Now()
	}
}

// settle records the result of an attempt. Success ends the delay.
func (d *Delay) settle(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.cause = err.Error()
		return
	}
	d.since, d.cause = time.Time{}, ""
}

// Cause says why statements are overdue, or returns "" if none is.
func (d *Delay) Cause() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since.IsZero() || time.Since(d.since) < tolerableDelay {
		return ""
	}
	return cmp.Or(d.cause, "the leader is still computing them")
}
