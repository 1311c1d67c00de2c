package multicast

import (
	"maps"
	"sync"
	"sync/atomic"
)

// forwarder passes the frames of remote senders on to the nodes of this region. It is best effort, and never blocks.
type forwarder struct {
	self  Peer
	net   Network
	local *receiver
	feeds feeds

	forwarded atomic.Uint64

	mu     sync.Mutex
	tables map[Peer]*table // by sender
}

// table holds the slots of one sender. Only that sender's frames, which arrive sequentially, use it.
type table struct{ slots []slot }

type slot struct {
	to     Peer // zero if the slot is not assigned
	stream uint64
	seq    uint64 // of the latest frame
}

func (f *forwarder) tableOf(sender Peer) *table {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.tables[sender]
	if t == nil {
		t = &table{}
		f.tables[sender] = t
	}
	return t
}

func (f *forwarder) probe(from Peer, p probe) {
	t := f.tableOf(from)
	for _, b := range p.bindings {
		for len(t.slots) <= b.slot {
			t.slots = append(t.slots, slot{})
		}
		t.slots[b.slot] = slot{to: b.to, stream: b.stream}
		f.pass(b.to, record{stream: b.stream, isProbe: true, number: uint64(p.id)})
	}
}

func (f *forwarder) forward(from Peer, m forward) {
	f.forwarded.Add(1)
	t := f.tableOf(from)
	for _, j := range m.jumps {
		if j.slot < len(t.slots) {
			t.slots[j.slot].seq = j.seq - 1
		}
	}
	for i := range t.slots {
		if s := &t.slots[i]; m.has(i) && s.to != (Peer{}) {
			s.seq++
			f.pass(s.to, record{stream: s.stream, number: s.seq, payload: m.payload})
		}
	}
}

func (f *forwarder) pass(to Peer, r record) {
	if to == f.self {
		f.local.forwarded(r)
	} else {
		f.feeds.send(to, r)
	}
}

// sweep drops the tables of senders whose link is down.
func (f *forwarder) sweep() {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.tables, func(sender Peer, _ *table) bool { return f.net.Session(sender) == 0 })
}
