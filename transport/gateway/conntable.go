package gateway

import "sync"

// connTable holds all open connections. It is a timing wheel: connections are spread over slots, and the sweeper visits one slot per
// tick. Connections that expect less silence are on a second, shorter wheel.
type connTable struct {
	slots [slowSlots + fastSlots]connList // the fast wheel is at the end

	mu   sync.Mutex
	next int
	size int
}

type connList struct {
	mu    sync.Mutex
	conns []*Conn
}

// tableSlot is a connection's place in the table.
type tableSlot struct {
	slot  int32 // constant after add
	index int32 // guarded by the slot's lock
}

func (t *connTable) add(c *Conn) {
	t.mu.Lock()
	slot := t.next % slowSlots
	if c.liveness.fast() {
		slot = slowSlots + t.next%fastSlots
	}
	t.next = (t.next + 1) % (slowSlots * fastSlots)
	t.size++
	t.mu.Unlock()
	l := &t.slots[slot]
	l.mu.Lock()
	defer l.mu.Unlock()
	c.slot = tableSlot{int32(slot), int32(len(l.conns))}
	l.conns = append(l.conns, c)
}

func (t *connTable) remove(c *Conn) {
	l := &t.slots[c.slot.slot]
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
	for i := range t.slots {
		conns = t.slots[i].appendTo(conns[:0])
		for _, c := range conns {
			f(c)
		}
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
