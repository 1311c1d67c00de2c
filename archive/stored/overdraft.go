package stored

import "math"

const (
	// Jobs can add an eighth of AppBytes to an app that has reached it, but at least minOverdraft. Writes below shortWrite, such as
	// acknowledgments, can add as much again.
	overdraftDivisor = 8
	minOverdraft     = 1 << 20
	shortWrite       = 1 << 10
)

// overdraft lets jobs finish the questions of an app that has reached AppBytes. It does not refill, because stored messages may never expire.
type overdraft struct {
	base  int64 // the app's lowest size since it reached the limit, which may have been lowered far below that
	below int   // see channel.Archive.Overdraft
}

// next returns the overdraft of an app with a size. o is nil if the app was below its limit.
func (o *overdraft) next(bytes, limit int64) *overdraft {
	next := &overdraft{base: bytes}
	if o != nil {
		next.base = min(o.base, bytes)
	}
	switch (bytes - next.base) / max(limit/overdraftDivisor, minOverdraft) {
	case 0:
		next.below = math.MaxInt
	case 1:
		next.below = shortWrite
	}
	return next
}

// fullApps holds the apps that have reached AppBytes.
type fullApps map[string]*overdraft

// of returns nil for an app below its limit. f may be nil.
func (f *fullApps) of(app string) *overdraft {
	if f == nil {
		return nil
	}
	return (*f)[app]
}

// Overdraft implements channel.Archive.
func (sm *spaceMonitor) Overdraft(app string) int {
	s, o := sm.store.Load(), sm.room.apps.Load().of(app)
	if o == nil || s == nil || s.Waiting() > queueBytes {
		return 0
	}
	return o.below
}
