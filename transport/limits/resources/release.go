package resources

import "time"

const (
	// A process is quiet if it allocates at most quietBytes in quietWindow.
	quietWindow = 300 * time.Millisecond
	quietBytes  = 256 << 10
	// minBurstBytes is the smallest burst of allocations after which memory is released.
	minBurstBytes = 2 << 20
	// releaseSpacing limits the time spent on releasing memory to one part in this many.
	releaseSpacing = 30
)

// idleRelease decides when to collect garbage and return free memory to the operating system: once after a burst of allocations, such
// as a reconnect storm, has ended. Go's runtime alone would keep up to twice the live heap until its next collection, two minutes later.
// A lower GOGC would cost CPU time during the burst.
type idleRelease struct {
	windowStart time.Time
	allocated   int64 // at windowStart
	burst       int64 // bytes allocated recently, in windows that were not quiet
	notBefore   time.Time
}

// due takes a sample, and reports whether memory should be released now. The caller then calls done.
func (r *idleRelease) due(now time.Time, u usage) bool {
	if now.Sub(r.windowStart) < quietWindow {
		return false
	}
	allocated := u.allocated - r.allocated
	r.windowStart, r.allocated = now, u.allocated
	if allocated > quietBytes {
		r.burst += allocated
		return false
	}
	if r.burst < max(minBurstBytes, u.live/4) {
		r.burst /= 2 // periodic work must not add up to a burst
		return false
	}
	return !now.Before(r.notBefore)
}

// done records a release.
func (r *idleRelease) done(start, end time.Time) {
	r.burst, r.notBefore = 0, start.Add(releaseSpacing*end.Sub(start))
}
