package health

// growAfter is how many full requests must succeed before a reduced limit grows again.
const growAfter = 16

// BatchLimit is the size of a request, in events or bytes. It is halved when a request is too large or times out. It doubles after 16, 32,
// 64 and so on full requests, so a permanent limit causes few failures. After a timeout, it also doubles with every fast response.
type BatchLimit struct {
	Current int

	limit    int
	full     int  // full requests that succeeded since Current was last at the limit
	timedOut bool // a timeout caused the last reduction
}

// NewBatchLimit returns a BatchLimit that starts at limit and never exceeds it.
func NewBatchLimit(limit int) BatchLimit { return BatchLimit{Current: limit, limit: limit} }

func (b *BatchLimit) shrink(size int, timedOut bool) {
	b.Current, b.timedOut = max(min(b.Current, size/2), 1), timedOut
}

// grow records that a full request succeeded.
func (b *BatchLimit) grow(fast bool) {
	if b.Current == b.limit {
		b.full = 0
		return
	}
	b.full++
	if fast && b.timedOut || b.full >= growAfter && b.full&(b.full-1) == 0 {
		b.Current = min(2*b.Current, b.limit)
	}
}
