package link

import (
	"context"
	"time"
)

// twinConnect is how long a machine may take to accept the question. An answer takes no time between machines that run, and a
// first packet that is lost is sent again after a second. Where a node has moved from, mostly nobody answers at all, and it has
// to wait that long before it may serve.
const twinConnect = 1200 * time.Millisecond

// Twin is another live process with this node's ID, which runs on a copy of the data directory.
type Twin struct {
	Boot string
	Addr string // of its cluster listener
}

// AskTwin asks whether a twin runs at an address. It returns nil if none answers. yielded reports whether the twin gave way.
func (l *Manager) AskTwin(ctx context.Context, addr string) (twin *Twin, yielded bool) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	dialing, dialed := context.WithTimeout(ctx, twinConnect)
	conn, err := l.DialService(dialing, addr, serviceLink)
	dialed()
	if err != nil {
		return nil, false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	if writeHello(conn, levelByte(l.level), l.hello(l.me.Node)) != nil {
		return nil, false
	}
	r, h, err := readHello(conn)
	if err != nil || h.from.Node != l.me.Node || h.from.Boot == l.me.Boot || r != refusedDuplicate && r != refusedClosed {
		return nil, false
	}
	return &Twin{h.from.Boot, h.addr}, r == refusedClosed
}
