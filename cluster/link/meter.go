package link

import "time"

const (
	// A ping follows at least markBytes of frames. It waits for markEvery to pass, but for no more than markBytesMax.
	markBytes    = 32 << 10
	markBytesMax = 256 << 10
	markEvery    = 5 * time.Millisecond

	// rateSpan is the shortest time over which the delivery rate is measured.
	rateSpan = 50 * time.Millisecond
	// stalledAfter is how long without a pong a connection counts as stalled instead of congested.
	stalledAfter = time.Second
	// baseStep bounds how much one sample raises the base round-trip time.
	baseStep = 10 * time.Millisecond

	// Bulk data may be sent while the backlog is below bulkBytes plus what the link delivers in one round trip and bulkDelay.
	bulkBytes = 512 << 10
	bulkDelay = 50 * time.Millisecond

	// Pages wait sooner, because several nodes may send them into one slow link. For them, pageBytes plus pageRate times the
	// round-trip time replaces bulkBytes, if it is smaller.
	pageBytes = 128 << 10
	pageRate  = 4 << 20 // bytes per second

	// Even one page from each sender is a long queue for a slow receiver. If a ping is answered late, pages therefore pause for
	// pauseFactor times the extra time that it took, up to pauseMax. See pauseIfLate.
	pauseFactor = 3
	pauseMax    = 500 * time.Millisecond
)

// Backlog describes the frames that a peer has not read yet, whether they are in the send queue, the kernel or the network. The zero
// value is an idle link.
type Backlog struct {
	// Delay is how long a new frame would wait. It is 0 for a stalled peer, because sending less would not help.
	Delay  time.Duration
	Rate   float64 // bytes per second; 0 unless the link has been busy for a while
	Loaded bool    // pages of history and presence should wait
	Busy   bool    // all bulk data should wait
	Full   bool    // the send queue is half full, so everything that can wait or be dropped should
}

// meter measures a connection's backlog with pings that travel between the frames. Peers of every version answer them in order.
type meter struct {
	sent, acked int64  // bytes
	marks       []mark // unanswered pings, oldest first
	last        mark   // the latest ping

	base   time.Duration // round-trip time without a backlog; valid once heard is set
	queued time.Duration // how much longer than base the latest answered ping took
	heard  time.Time

	peakRate    float64   // the most bytes per second that have arrived within the round trip of a ping
	pausedUntil time.Time // see pauseFactor

	span  mark       // start of the current rate measurement; zero while the connection is not continuously busy
	rates [2]float64 // of the last two measurements
}

// mark is a position in the byte stream at a point in time.
type mark struct {
	at     time.Time
	offset int64
	ahead  int64 // unacknowledged bytes before the ping
	alone  bool  // no earlier ping was unanswered
}

// add counts queued bytes, and reports whether a ping should follow them.
func (m *meter) add(bytes int) bool {
	m.sent += int64(bytes)
	unmarked := m.sent - m.last.offset
	return unmarked >= markBytes && (unmarked >= markBytesMax || time.Since(m.last.at) >= markEvery)
}

func (m *meter) pinged(now time.Time) {
	m.last = mark{now, m.sent, m.sent - m.acked, len(m.marks) == 0}
	m.marks = append(m.marks, m.last)
}

// ponged records the answer to the oldest ping, and returns when that ping was queued.
func (m *meter) ponged(now time.Time) time.Time {
	if len(m.marks) == 0 {
		return time.Time{}
	}
	ping := m.marks[0]
	m.marks, m.acked = m.marks[1:], ping.offset
	switch rtt := now.Sub(ping.at); {
	case m.heard.IsZero() || rtt < m.base:
		m.base = rtt
	case ping.alone: // follows a path that has become longer
		m.base += min((rtt-m.base)/4, baseStep)
	}
	m.queued = now.Sub(ping.at) - m.base
	m.pauseIfLate(ping, now)
	switch elapsed := now.Sub(m.span.at); {
	case len(m.marks) == 0:
		m.span, m.rates = mark{}, [2]float64{}
	case m.span.at.IsZero() || now.Sub(m.heard) > stalledAfter:
		m.span, m.rates = mark{at: now, offset: m.acked}, [2]float64{}
	case elapsed >= rateSpan:
		m.rates = [2]float64{float64(m.acked-m.span.offset) / elapsed.Seconds(), m.rates[0]}
		m.span = mark{at: now, offset: m.acked}
	}
	m.heard = now
	return ping.at
}

// pauseIfLate pauses pages if a ping has waited longer than bulkDelay, and longer than this connection's own frames explain. A sender that
// has a slow link to itself therefore keeps using it.
func (m *meter) pauseIfLate(ping mark, now time.Time) {
	rtt, allowed := now.Sub(ping.at), m.base+bulkDelay
	if ping.alone && rtt > 0 { // otherwise, some of the bytes ahead had already arrived when the ping was queued
		m.peakRate = max(m.peakRate, float64(ping.ahead)/rtt.Seconds())
	}
	if m.peakRate > 0 {
		allowed = max(allowed, time.Duration(float64(ping.ahead)/m.peakRate*float64(time.Second)))
	}
	if until := now.Add(min(pauseFactor*(rtt-allowed), pauseMax)); until.After(m.pausedUntil) {
		m.pausedUntil = until
	}
}

// paused reports whether pages must wait although all frames may have been read.
func (m *meter) paused(now time.Time) bool { return now.Before(m.pausedUntil) }

func (m *meter) backlog(now time.Time) (b Backlog) {
	bytes := float64(m.sent - m.acked)
	if len(m.marks) > 0 && now.Sub(m.heard) <= stalledAfter {
		b.Delay = m.queued
		if m.rates[1] > 0 {
			// A sample is as old as the delay that it reports, so the estimate from the rate reacts sooner. That estimate is too high
			// if the rate was limited by the sender, which the sample reveals.
			b.Rate = max(m.rates[0], m.rates[1])
			b.Delay = min(max(0, time.Duration(bytes/b.Rate*float64(time.Second))-m.base), 4*m.queued)
		}
	}
	excess := bytes - b.Rate*(m.base+bulkDelay).Seconds()
	b.Busy = excess > bulkBytes
	b.Loaded = b.Busy || b.Delay >= bulkDelay || m.paused(now) || excess > pageBytes+pageRate*m.base.Seconds()
	return b
}
