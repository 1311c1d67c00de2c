package gateway

import "time"

const (
	// maxReadPause bounds the delay of a request that arrives during a pause.
	maxReadPause = 40 * time.Millisecond
	// readPauseBytes of input are read without delay, so pauses do not limit throughput.
	readPauseBytes = 8 << 10
	// readPauseAfter is how many appends must follow a message's first one before reading pauses.
	readPauseAfter = 4
	// readPauseWakeup is enough to end a pause and to read what has arrived.
	readPauseWakeup = 3 * minHold
)

// lowWaterSocket is the part of ws.Socket that a readPause needs.
type lowWaterSocket interface{ SetLowWater(bytes int) bool }

// readPause leaves appends in the kernel while they would be held anyway. Waking the process for a token costs more than handling it.
//
// A pause delays whatever the client sends next. It is therefore used only while the client has sent nothing but appends to one message
// since the first of them. The read loop owns all fields; the timer uses only socket.
type readPause struct {
	socket lowWaterSocket // nil for other transports; constant
	timer  *time.Timer    // ends the pause; it never blocks, and does nothing to a closed socket

	only     *growingMessage // nil if the client has sent anything else
	appends  int             // to it, after the first
	appended bool            // the current message from the client is an append

	until     time.Time // the end of the latest pause
	windowEnd time.Time // of the window that it is part of
}

// noteAppend takes each append.
func (p *readPause) noteAppend(g *growingMessage, first bool) {
	p.appended = true
	if g == p.only {
		p.appends++
		return
	}
	p.stop()
	if first {
		p.only = g
	}
}

// noteMessage is called after each message from the client.
func (p *readPause) noteMessage() {
	if !p.appended {
		p.stop()
	}
	p.appended = false
}

// start pauses reading until the window ends, or for a part of a long one. Like windows, pauses end together on all connections.
func (p *readPause) start(now time.Time, window time.Duration) {
	if p.socket == nil || p.appends < readPauseAfter || now.Before(p.until) || !p.socket.SetLowWater(readPauseBytes) {
		return
	}
	left := untilWindowEnd(now, window)
	length := (left-1)%maxReadPause + 1
	p.until, p.windowEnd = now.Add(length), now.Add(left)
	if p.timer == nil {
		p.timer = time.AfterFunc(length, p.resume)
	} else {
		p.timer.Reset(length)
	}
}

func (p *readPause) resume() { p.socket.SetLowWater(1) }

// stop ends the pause, and allows no other until the first append to a message.
func (p *readPause) stop() {
	p.only, p.appends = nil, 0
	if p.timer != nil && p.timer.Stop() {
		p.resume()
	}
}

// hold returns how long to hold an append that may have waited during the latest pause: until that window has ended and its other
// appends have been read. It returns 0 if there was no recent pause.
func (p *readPause) hold(now time.Time) time.Duration {
	if p.appends < readPauseAfter || now.Sub(p.until) >= maxReadPause {
		return 0
	}
	if now.Before(p.windowEnd) {
		return p.windowEnd.Sub(now) + readPauseWakeup
	}
	return minHold
}
