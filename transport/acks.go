package transport

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// acks is the window of one connection's publishes that were not acknowledged yet. Owners answer in any order; answers are
// sent in the order of msgSerials and without gaps, neighbours merged, because a client settles everything up to the
// msgSerial it hears of.
//
// Each msgSerial is answered once on a socket. ably-go repeats on a new socket whatever has no answer yet (RTN19a), including
// what it published there a moment before, and fails on an answer that it does not wait for. That new publish may come first:
// if it is answered before the older ones arrive, the client has reported those as failed, and they get no answer any more.
// Answers are not held back to avoid that. RTN7b has clients publish in the order of msgSerials, ably-js does so after a
// resume as well, and nothing on the wire tells whether older ones are still to come.
//
// Simple clients leave msgSerial out. Such a publish never counts as a repetition: it gets an answer of its own, with msgSerial 0,
// in the order in which it came.
type acks struct {
	mu      sync.Mutex
	window  []ack // by place
	bytes   int
	waiting chan struct{} // non-nil while the read loop waits for room
	gone    bool          // the connection has ended
	ready   bool          // the head is answered and somebody has promised to call emit

	// The latest answers without a gap, from first to last. The client waits for none up to last any more.
	settled     bool // there was an answer
	first, last int64

	unnumbered uint64 // publishes that came without msgSerial
}

// place orders the publishes of a connection. One without msgSerial stands right behind the last one in the window.
type place struct {
	msgSerial  int64
	unnumbered uint64 // counts those without msgSerial; 0 for all others
}

func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.msgSerial, q.msgSerial), cmp.Compare(p.unnumbered, q.unnumbered))
}

// ack is one publish and, once done, its answer.
type ack struct {
	place
	size    int // bytes of message data
	done    bool
	serials wire.Ack
	err     *errcode.Error // nil for an ACK
}

// wait returns when there is room for one more publish, false when the connection has ended. Only the read loop waits,
// and while it does nothing is read from the socket: that pushes back on the client.
func (a *acks) wait(maxCount, maxBytes int) bool {
	for {
		a.mu.Lock()
		if a.gone {
			a.mu.Unlock()
			return false
		}
		if len(a.window) < maxCount && a.bytes < maxBytes {
			a.mu.Unlock()
			return true
		}
		a.waiting = make(chan struct{})
		w := a.waiting
		a.mu.Unlock()
		<-w
	}
}

// add takes a publish into the window. It is false for one that is repeated and has its answer, or will get it.
func (a *acks) add(pm *wire.ProtocolMessage, size int) (at place, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at.msgSerial = pm.MsgSerial
	switch {
	case !pm.HasMsgSerial:
		a.unnumbered++
		at = place{unnumbered: a.unnumbered}
		if n := len(a.window); n > 0 {
			at.msgSerial = a.window[n-1].msgSerial
		}
	case a.settled && a.first <= at.msgSerial && at.msgSerial <= a.last:
		return at, false
	}
	i, found := a.find(at)
	if found {
		return at, false
	}
	a.window = slices.Insert(a.window, i, ack{place: at, size: size})
	a.bytes += size
	return at, true
}

// find returns the index of a place in the window; mostly it belongs at the end.
func (a *acks) find(at place) (i int, found bool) {
	if n := len(a.window); n == 0 || a.window[n-1].compare(at) < 0 {
		return n, false
	}
	return slices.BinarySearchFunc(a.window, at, func(e ack, at place) int { return e.compare(at) })
}

// done records the answer to a publish. It is true when something can be sent and the caller has to call emit, now or at
// the end of its batch.
func (a *acks) done(at place, serials wire.Ack, err *errcode.Error) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	i, found := a.find(at)
	if a.gone || !found {
		return false
	}
	e := &a.window[i]
	e.done, e.serials, e.err = true, serials, err
	if a.ready || !a.window[0].done {
		return false
	}
	a.ready = true
	return true
}

// leave ends the window: nothing will be answered any more.
func (a *acks) leave() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.gone = true
	a.window = nil
	a.wake()
}

func (a *acks) wake() {
	if a.waiting != nil {
		close(a.waiting)
		a.waiting = nil
	}
}

// emit sends the answers at the head of the window. The lock is held until the frames are in the outbox, so that two
// shards cannot swap theirs. The result is that of the outbox.
func (c *conn) emit(f *flusher) appended {
	a := &c.acks
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ready = false
	result := queued
	n := 0
	var one [16]wire.Ack
	for n < len(a.window) && a.window[n].done {
		head := &a.window[n]
		numbered, msgSerial := head.unnumbered == 0, head.msgSerial
		if !numbered {
			msgSerial = 0
		} else if a.settled && msgSerial <= a.last { // the client does not wait for it any more
			a.bytes -= head.size
			n++
			continue
		}
		run := 1
		for n+run < len(a.window) && joins(head, &a.window[n+run], run) {
			run++
		}
		f.encode = begin(f.encode)
		if head.err != nil {
			f.encode = wire.AppendNack(f.encode, c.format, msgSerial, run, head.err)
			c.g.count.nacks.Add(uint64(run))
		} else {
			list := one[:0]
			for i := range run {
				list = append(list, a.window[n+i].serials)
			}
			f.encode = wire.AppendAck(f.encode, c.format, msgSerial, list...)
			c.g.count.acks.Add(uint64(run))
		}
		if numbered {
			if !a.settled || msgSerial != a.last+1 {
				a.first = msgSerial
			}
			a.settled, a.last = true, msgSerial+int64(run-1)
		}
		for i := range run {
			a.bytes -= a.window[n+i].size
		}
		n += run
		result = max(result, c.out.append(bytes.Clone(seal(f.encode, c.format)), c.g.cfg.OutboxBytes))
	}
	left := copy(a.window, a.window[n:])
	clear(a.window[left:])
	a.window = a.window[:left]
	if left == 0 && cap(a.window) > keepFrames {
		a.window = nil
	}
	a.wake()
	return result
}

// joins says whether an answer can go out in one frame with the run that began with head.
func joins(head, next *ack, run int) bool {
	if !next.done || head.unnumbered+next.unnumbered > 0 || next.msgSerial != head.msgSerial+int64(run) {
		return false
	}
	if head.err == nil || next.err == nil {
		return head.err == nil && next.err == nil
	}
	return head.err.Code == next.err.Code && head.err.Message == next.err.Message
}
