package policy

// growAfter is how many full requests must succeed before a reduced limit grows again.
const growAfter = 16

// BatchLimit is the size of a request, in events or bytes. It shrinks when the target answers 413. It grows again after 16, 32, 64 and so on
// full requests, because the cause may have been one large event. A permanent limit thus causes few rejections.
type BatchLimit struct {
	Current int

	limit int
	full  int // full requests that succeeded since Current was last at the limit
}

// NewBatchLimit returns a BatchLimit that starts at limit and never exceeds it.
func NewBatchLimit(limit int) BatchLimit { return BatchLimit{Current: limit, limit: limit} }

// Refused records that a request of this size was too large.
func (b *BatchLimit) Refused(size int) { b.Current = max(min(b.Current, size/2), 1) }

// Accepted records that a full request succeeded.
func (b *BatchLimit) Accepted() {
	if b.Current == b.limit {
		b.full = 0
		return
	}
	if b.full++; b.full >= growAfter && b.full&(b.full-1) == 0 {
		b.Current = min(2*b.Current, b.limit)
	}
}
