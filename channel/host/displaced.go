package host

import (
	"time"

	"innkeeper/channel"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// After the clock has gone back, serials stay ahead of it, and no longer tell when their publishes happened. Only their order remains.

// Displacement knows when the serials of any node were ahead of the clock. All values are Unix times in ms. Its methods do not block.
type Displacement interface {
	// Note records that a serial is ahead now.
	Note(nowMs, serialMs int64)
	// EndMs follows all serials that were ever ahead, or is 0.
	EndMs() int64
	// ReachMs follows the serials that were assigned at a time if those were ahead, and is otherwise 0.
	ReachMs(atMs int64) int64
}

func (h *Host) checkTime(unixMs int64) {
	if h.cfg.CheckTime != nil {
		h.cfg.CheckTime(unixMs)
	}
}

// noteIfAhead passes a stamp that is ahead of the clock to Config.Displacement.
func (h *Host) noteIfAhead(s channel.Stamp, unixMs int64) {
	if s.AheadOf(unixMs) && h.cfg.Displacement != nil {
		h.cfg.Displacement.Note(unixMs, s.UnixMs())
	}
}

// extendEnd lets a read with an end find the publishes whose serials were ahead at that time.
func (h *Host) extendEnd(r *history.Read) {
	if q, _ := r.Request(); q != nil && q.EndMs > 0 && h.cfg.Displacement != nil {
		r.SerialsReached(h.cfg.Displacement.ReachMs(q.EndMs))
	}
}

// noteStamp records that the greatest stamp has grown.
func (h *Host) noteStamp(last channel.Stamp) {
	h.mu.Lock()
	began := h.stamps.note(h.elapsed(), last.UnixMs())
	h.mu.Unlock()
	if began && h.cfg.Reserve != nil {
		h.cfg.Reserve(last)
	}
}

// olderThan is stampLog.olderThan for this moment.
func (h *Host) olderThan(age time.Duration) channel.Stamp {
	unixMs := h.cfg.Clock.Now().UnixMilli()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stamps.olderThan(age, h.elapsed(), unixMs)
}

// noteOpened sets term.displacedFloor. It must follow the floor of the inherited history. p.mu is held.
func (p *partition) noteOpened() {
	h := p.host
	unixMs := h.cfg.Clock.Now().UnixMilli()
	var endMs int64
	if h.cfg.Displacement != nil {
		endMs = h.cfg.Displacement.EndMs()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	// The clock may have caught up. No earlier term has gone beyond both the clock and the floor.
	recorded := serial.At(min(endMs, max(unixMs, h.floor.UnixMs())), 0)
	p.term.displacedFloor = serial.Max(h.cfg.Displaced, recorded)
	if h.floor.AheadOf(unixMs) {
		p.term.displacedFloor = h.floor
	}
	h.noteIfAhead(h.floor, unixMs)
}

// age returns channel.Moment.Age.
func (t *term) age(unixMs int64) time.Duration {
	if t.since.AheadOf(unixMs) {
		return time.Since(t.sinceAt)
	}
	return time.Duration(unixMs-t.since.UnixMs()) * time.Millisecond
}

// began returns Change.Began for a term. p.mu is held.
func (p *partition) began(t *term) string {
	return serial.Max(serial.At(p.since.UnixMilli(), 0), t.displacedFloor).Position()
}
