package gateway

import "sync"

// connTable holds all open connections. It is a timing wheel: connections are spread over slots, and the sweeper visits one slot per
// tick. Connections that expect less silence are on a second, shorter wheel, and each PingPolicy has a wheel of its own.
type connTable struct {
	slots [slowSlots + fastSlots]connList // the fast wheel is at the end

	mu     sync.Mutex
	next   int
	size   int
	wheels []*pingWheel // only appended to
}

type connList struct {
	mu    sync.Mutex
	conns []*Conn
}

// tableSlot is a connection's place in the table.
type tableSlot struct {
	wheel uint16 // index in connTable.wheels plus one; 0 for the default wheels; constant after add
	slot  uint16 // constant after add
	index int32  // guarded by the slot's lock
}

func (t *connTable) add(c *Conn, policy PingPolicy) {
	t.mu.Lock()
	switch {
	case policy.Interval > 0:
		i := t.wheelFor(policy)
		c.slot.wheel, c.slot.slot = uint16(i+1), t.wheels[i].nextSlot()
	case c.liveness.fast():
		c.slot.slot = uint16(slowSlots + t.next%fastSlots)
	default:
		c.slot.slot = uint16(t.next % slowSlots)
	}
	t.next = (t.next + 1) % (slowSlots * fastSlots)
	t.size++
	l := t.listOf(c)
	t.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	c.slot.index = int32(len(l.conns))
	l.conns = append(l.conns, c)
}

// wheelFor returns the index of a policy's wheel, which it creates if necessary. The caller holds t.mu.
func (t *connTable) wheelFor(policy PingPolicy) int {
	interval, timeout := policy.ticks()
	for i, w := range t.wheels {
		if len(w.slots) == interval && w.timeout == timeout {
			return i
		}
	}
	t.wheels = append(t.wheels, &pingWheel{slots: make([]connList, interval), timeout: timeout})
	return len(t.wheels) - 1
}

// listOf returns the slot of a connection. The caller holds t.mu.
func (t *connTable) listOf(c *Conn) *connList {
	if c.slot.wheel > 0 {
		return &t.wheels[c.slot.wheel-1].slots[c.slot.slot]
	}
	return &t.slots[c.slot.slot]
}

func (t *connTable) pingWheels() []*pingWheel {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.wheels
}

func (t *connTable) remove(c *Conn) {
	t.mu.Lock()
	l := t.listOf(c)
	t.mu.Unlock()
	l.mu.Lock()
	last := len(l.conns) - 1
	l.conns[c.slot.index] = l.conns[last]
	l.conns[last].slot.index = c.slot.index
	l.conns[last] = nil
	l.conns = l.conns[:last]
	l.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.size--
}

func (t *connTable) len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.size
}

// each calls f for every connection, without holding a lock.
func (t *connTable) each(f func(*Conn)) {
	var conns []*Conn
	visit := func(slots []connList) {
		for i := range slots {
			conns = slots[i].appendTo(conns[:0])
			for _, c := range conns {
				f(c)
			}
		}
	}
	visit(t.slots[:])
	for _, w := range t.pingWheels() {
		visit(w.slots)
	}
}

// appendDue appends the connections that are due at a tick.
func (t *connTable) appendDue(dst []*Conn, tick int) []*Conn {
	return t.slots[slowSlots+tick%fastSlots].appendTo(t.slots[tick%slowSlots].appendTo(dst))
}

func (l *connList) appendTo(dst []*Conn) []*Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append(dst, l.conns...)
}
