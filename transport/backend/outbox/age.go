package outbox

import (
	"slices"
	"strconv"
	"time"
)

// bounds are the lowest and the highest ID in a table. They are empty if it has no rows.
type bounds struct {
	first, last string
	partition   string // of the first row
}

// includes reports whether a row that exists now probably existed when the bounds were read. Only integer IDs follow the order of insertion.
func (b bounds) includes(id string) bool {
	if id == b.first || id == b.last {
		return true
	}
	n, errID := strconv.ParseInt(id, 10, 64)
	first, errFirst := strconv.ParseInt(b.first, 10, 64)
	last, errLast := strconv.ParseInt(b.last, 10, 64)
	return errID == nil && errFirst == nil && errLast == nil && first < n && n < last
}

const maxSamples = 256

// ageEstimator derives the age of the oldest row from samples of the table's bounds. It needs no timestamp column, and counts from when a
// row became visible, so a long transaction does not look like a stall.
type ageEstimator struct{ samples []sample } // oldest first

type sample struct {
	bounds
	at time.Time
}

// add returns for how long all samples have included the first row.
func (e *ageEstimator) add(b bounds, now time.Time) time.Duration {
	if b.first == "" {
		e.samples = nil
		return 0
	}
	since := len(e.samples)
	for since > 0 && e.samples[since-1].includes(b.first) {
		since--
	}
	e.samples = append(slices.Delete(e.samples, 0, since), sample{b, now})
	if len(e.samples) > maxSamples { // Halve the resolution.
		kept := e.samples[:0]
		for i := 0; i < len(e.samples); i += 2 {
			kept = append(kept, e.samples[i])
		}
		e.samples = kept
	}
	return now.Sub(e.samples[0].at)
}
