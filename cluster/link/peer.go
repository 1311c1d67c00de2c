package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"innkeeper/actor/std/backoff"
	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/rawsocket"
)

// Why a link ended, where the network does not say.
var (
	errLinkReset    = errors.New("cluster: link reset")
	errLinkOverflow = errors.New("cluster: the send queue for the peer is full")
	errLinkSilent   = errors.New("cluster: the peer does not answer pings")
	errLinkRerouted = errors.New("cluster: the path to the peer has changed")
	errLinkRestart  = errors.New("cluster: the peer has restarted")
)

const (
	dialTimeout = 2 * time.Second        // of one attempt, hello included
	backoffMin  = 50 * time.Millisecond  // between attempts
	backoffMax  = time.Second            //
	eagerFor    = time.Second            // how long a peer that has just refused is asked at the shortest distance: its death waits for that
	writeMax    = 256 << 10              // bytes in one write, so that each makes progress within the link timeout
	keepMax     = 1 << 20                // a queue that grew larger is not kept once it is empty
	pairTimeout = 5 * time.Second        // how long an inbound connection waits for the way back
	bufferSize  = 64 << 10               // of a read loop
	pongTimeout = 500 * time.Millisecond // for the one byte that answers a ping
)

// peerLink is everything between this node and one other. Two TCP connections carry it, each for the frames of the end that dialed
// it. The link stands while both do, and a session is one such pair: when either breaks, frames may be lost in its
// direction, so both ends start a new session.
//
// One goroutine (run) dials and writes, one reads the pongs of the outbound connection while there is one; the inbound
// connection is read on the goroutine that accepted it.
type peerLink struct {
	links *Manager
	node  string
	stop  context.CancelFunc
	wake  wakeup.Signal // cap 1: dial now

	admitting int // inbound connections that are about to be installed; guarded by links.mu

	// greeting is closed when an exchange of hellos is over that this end began; nil while there is none. The peer may have a
	// session as soon as it has answered: what it says then is not heard before there is a way to answer it.
	greeting atomic.Pointer[chan struct{}]

	mu      sync.Mutex
	addrs   []string           // where the peer may be reached, best first
	redial  context.CancelFunc // ends the dial under way, if there is one
	out     *outbound
	in      *inbound
	session uint64             // 0: the link is down; set by begin
	lasts   context.Context    // ends with the session; nil when there is none
	over    context.CancelFunc // ends lasts
	order   uint64             // counts connections of both directions
	health  health
	greeted lastHello
	path    path
	refusal string // last one logged
	failure error  // of the latest attempt to dial; nil: it succeeded

	control    *controlConn // nil unless it is established
	controlled uint64       // the latest session in which a control connection was needed

	behind  atomic.Bool   // a ping on out is unanswered or pages pause, so there may be a backlog
	bulk    chan struct{} // static, cap 1: held by the one bulk frame that is next; see sendPaced
	drained wakeup.Signal // static: the backlog has shrunk

	keepUntil   time.Time // until then, the link stays although it is not wanted
	unusedSince time.Time // since when neither end has wanted the link; zero while one does
	searching   bool      // the relaySelector is looking for a path
}

// outbound is a connection this node dialed. queue to meter are guarded by the link's mutex.
type outbound struct {
	cluster string // id the peer gave, "" when it had none
	addr    string // that was dialed; "" if the connection is relayed
	conn    net.Conn
	boot    string
	order   uint64
	queue   []byte // frames not yet taken by the writer
	frames  uint64 // in queue
	taken   int    // bytes the writer is writing
	large   int    // bytes of large frames in queue; see largeRoom
	carried int    // bytes of large frames in taken
	idle    bool   // the writer waits for wake
	left    bool   // queue is left for a turn to write; the writer was not woken
	lent    bool   // a turn is writing; the writer has to wait
	rest    bool   // the socket was full, and has to be flushed by the writer
	spare   []byte // buffer of turns
	meter   meter

	socket *rawsocket.Conn // static; nil if turns cannot write to it
	wake   wakeup.Signal   // cap 1
	heard  atomic.Int64    // boottime of the last pong
	once   sync.Once
	done   chan struct{} // closed by fail
	err    error         // why; set before done is closed
}

// fail ends the connection; the first reason is kept.
func (o *outbound) fail(err error) {
	o.once.Do(func() {
		o.err = err
		close(o.done)
		o.conn.Close()
	})
}

// waiting returns the bytes that count toward Config.QueueBytes. The caller holds the link's mutex.
func (o *outbound) waiting() int { return len(o.queue) + o.taken - o.large - o.carried }

// send queues a frame. prefix goes before the payload. session 0 means whichever there is.
func (p *peerLink) send(session uint64, typ frameType, kind byte, prefix, payload []byte) bool {
	n := len(prefix) + len(payload)
	p.mu.Lock()
	out := p.out
	if out == nil || session != 0 && session != p.session {
		p.mu.Unlock()
		return false
	}
	large := out.large + out.carried
	waits, room := out.waiting(), p.links.queueBytes
	isLarge := len(payload) > p.links.frameMax
	chunked := isLarge && typ == frameMessage
	switch {
	case chunked:
		waits, room = large, chunkedRoom*room
	case isLarge:
		waits, room = large, largeRoom*room
	}
	if waits+frameHeader+n > room {
		p.mu.Unlock()
		if isLarge {
			p.links.log.Error("large frame dropped because the send queue for the peer is full. If it was a full sync, its partition is unavailable until a retry succeeds, every 30 s. If this persists, move some of this node's clients to other nodes",
				"peer", p.node, "kind", kind, "bytes", len(payload), "waiting", waits, "limit", room)
			return false
		}
		p.links.count.queueOverflows.Add(1)
		out.fail(errLinkOverflow)
		return false
	}
	queued := len(out.queue)
	if chunked {
		out.queue = appendChunks(out.queue, kind, payload, p.links.frameMax)
	} else {
		out.queue = appendFrameHeader(out.queue, typ, kind, n)
		out.queue = append(out.queue, prefix...)
		out.queue = append(out.queue, payload...)
	}
	if isLarge {
		out.large += len(out.queue) - queued
	}
	if out.meter.add(len(out.queue) - queued) {
		p.queuePing(out)
	}
	out.frames++
	wake := out.idle && !(typ == frameMessage && out.leave(p.links)) // requests and responses never wait for a turn
	if wake {
		out.idle, out.left = false, false
	}
	p.mu.Unlock()
	if wake {
		out.wake.Raise()
	}
	return true
}

// settle brings the session in line with the connections. Called with mu held; the caller calls links.changed after it let go.
func (p *peerLink) settle(changed bool) {
	if p.out != nil && p.in != nil && p.out.boot != p.in.from.Boot {
		// The peer came back under another boot; the older connection just does not know yet.
		if p.out.order < p.in.order {
			p.out.fail(errLinkRestart)
		} else {
			p.in.end()
		}
		p.begin(0)
		return
	}
	if p.out == nil || p.in == nil {
		p.begin(0)
		return
	}
	if changed || p.session == 0 {
		p.begin(p.links.session.Add(1))
	}
	select {
	case <-p.in.pair:
	default:
		close(p.in.pair)
	}
}

// begin ends the session and begins another, or none (0). Called with mu held.
func (p *peerLink) begin(session uint64) {
	if p.over != nil {
		p.over()
		p.lasts, p.over, p.control = nil, nil, nil
	}
	if p.session = session; session != 0 {
		p.lasts, p.over = context.WithCancel(p.links.ctx)
	}
}

// during is the session and a context that lasts as long, for a request that came just now. Before this end knows of the
// session that the other end asks in, it is 0 and ctx, that of the connection.
func (p *peerLink) during(ctx context.Context) (context.Context, uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session == 0 {
		return ctx, 0
	}
	return p.lasts, p.session
}

// reset ends both connections, so that a new session begins at both ends.
func (p *peerLink) reset() {
	p.mu.Lock()
	out, in := p.out, p.in
	p.begin(0)
	p.mu.Unlock()
	if out != nil {
		out.fail(errLinkReset)
	}
	if in != nil {
		in.end()
	}
}

// aim sets where to dial.
func (p *peerLink) aim(addrs []string) {
	p.mu.Lock()
	same := slices.Equal(addrs, p.addrs)
	p.addrs = addrs
	if !same {
		p.rethink()
	}
	p.mu.Unlock()
	if !same {
		p.wake.Raise()
	}
}

// rethink ends a dial under way, which may wait for an address that the peer has left. Called with mu held; the caller calls
// wake.Raise.
func (p *peerLink) rethink() {
	if p.redial != nil {
		p.redial()
	}
}

// run keeps the outbound connection up until ctx ends.
func (p *peerLink) run(ctx context.Context) {
	delay, lost := backoffMin, time.Now()
	for {
		out, err := p.dial(ctx)
		if err == nil {
			began := time.Now()
			err = p.serve(ctx, out)
			p.links.log.Debug("link broke", "peer", p.node, "reason", err)
			lost = time.Now()
			if ctx.Err() == nil && lost.Sub(began) > backoffMax {
				delay = backoffMin
				continue // it stood for a while: the first attempt after it is due at once
			}
		}
		if ctx.Err() != nil {
			return
		}
		p.logRefusal(err)
		timer := time.NewTimer(delay)
		select {
		case <-ctx.Done():
		case <-timer.C:
			if !errors.Is(err, syscall.ECONNREFUSED) || time.Since(lost) > eagerFor {
				delay = backoff.Next(delay, backoffMin, backoffMax)
			}
		case <-p.wake:
			delay = backoffMin
		}
		timer.Stop()
	}
}

// logRefusal tells once of each new reason for which one end does not want the link.
func (p *peerLink) logRefusal(err error) {
	var refused *RefusedError
	if !errors.As(err, &refused) {
		return
	}
	p.links.count.linksRefused.Add(1)
	p.mu.Lock()
	news := p.refusal != err.Error()
	p.refusal = err.Error()
	addrs := p.addrs
	p.mu.Unlock()
	if news && refused.Reason != refusedClosed.String() {
		level := slog.LevelWarn
		if refused.Reason == refusedNode.String() {
			level = refusedNode.level()
		}
		p.links.log.Log(p.links.ctx, level, "cannot connect to a peer", "peer", p.node, "addresses", addrs, "reason", err)
	}
}

// dial tries every address once. Only if all of them refuse the connection is the error ECONNREFUSED.
func (p *peerLink) dial(ctx context.Context) (*outbound, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.mu.Lock()
	addrs := p.places()
	p.redial = cancel
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.redial = nil
	}()
	var errs []error
	for {
		out, at, err := p.dialAddrs(ctx, addrs)
		if err == nil {
			return out, nil
		}
		errs = append(errs, err)
		// Somebody else may live where the peer was, while it has moved to one of the other addresses.
		if addrs = slices.DeleteFunc(addrs, func(a string) bool { return a == at }); at == "" || len(addrs) == 0 {
			break
		}
	}
	err := firstReason(errs)
	p.mu.Lock()
	p.health.dialed(err, p.links.now())
	if !errors.Is(err, context.Canceled) { // by rethink
		p.failure = err
	}
	p.mu.Unlock()
	p.links.changed()
	return nil, err
}

// dialAddrs links with the peer at the first address that answers. at is that address, "" if none did.
func (p *peerLink) dialAddrs(ctx context.Context, addrs []string) (out *outbound, at string, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeoutVia(p.via()))
	defer cancel()
	conn, at, err := p.connect(ctx, addrs, serviceLink)
	if err != nil {
		return nil, at, err
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	over := make(chan struct{})
	p.greeting.Store(&over)
	defer func() {
		p.greeting.Store(nil)
		close(over)
	}()
	h, err := p.greet(conn)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, at, err
	}
	out = &outbound{conn: conn, addr: at, boot: h.from.Boot, cluster: h.clusterID, socket: socketOf(conn), wake: wakeup.New(), done: make(chan struct{})}
	out.heard.Store(int64(p.links.now()))

	p.mu.Lock()
	p.order++
	out.order = p.order
	p.out, p.greeted = out, lastHello{out.boot, p.links.now()}
	p.refusal, p.failure = "", nil
	p.health.linked(h.from.Boot)
	p.settle(true)
	p.mu.Unlock()
	p.links.count.linksOpened.Add(1)
	p.links.changed()
	return out, at, nil
}

// greet exchanges hellos on a connection that this node dialed.
func (p *peerLink) greet(conn net.Conn) (hello, error) {
	me := p.links.hello(p.node)
	if err := writeHello(conn, levelByte(p.links.level), me); err != nil {
		return hello{}, err
	}
	r, h, err := readHello(conn)
	if err != nil {
		return hello{}, err
	}
	if h.from == me.from { // the peer has moved away, and this node is there now
		return hello{}, &RefusedError{Reason: refusedNode.String(), Mine: true}
	}
	if r == refusedLevel {
		return hello{}, &RefusedError{Reason: fmt.Sprintf("%v; upgrade this node to innkeeper %s or later", r, cmp.Or(h.want, "of the other nodes"))}
	}
	if r != welcome {
		return hello{}, &RefusedError{Reason: r.String()}
	}
	if r := me.judge(h); r != welcome {
		return hello{}, &RefusedError{Reason: r.String(), Mine: true}
	}
	return h, nil
}

// serve writes until the connection ends, and says why it did.
func (p *peerLink) serve(ctx context.Context, out *outbound) error {
	unwatch := context.AfterFunc(ctx, func() { out.fail(ctx.Err()) })
	defer unwatch()
	var reader sync.WaitGroup
	reader.Go(func() { out.fail(p.readPongs(out)) })
	out.fail(p.write(out))
	reader.Wait()

	p.mu.Lock()
	p.out = nil
	p.drained.Raise()
	p.health.broke()
	p.settle(true)
	p.mu.Unlock()
	p.links.count.linksBroken.Add(1)
	p.links.requests.dropPeer(p.node)
	p.links.changed()
	return out.err
}

// readPongs notices at once when the connection ends, and keeps the time of the last pong.
func (p *peerLink) readPongs(out *outbound) error {
	var buf [64]byte
	for {
		n, err := out.conn.Read(buf[:])
		if err != nil {
			return err
		}
		for _, b := range buf[:n] {
			if b != pongByte {
				return fmt.Errorf("%w: byte %#x for a pong", errWire, b)
			}
		}
		out.heard.Store(int64(p.links.now()))
		p.ponged(out, n)
	}
}

// write drains the queue, all that waits in one write, and pings.
func (p *peerLink) write(out *outbound) error {
	ping := time.NewTimer(p.links.pingEvery)
	defer ping.Stop()
	var pinged time.Time
	var spare []byte
	for {
		// A ping that is due soon goes along with other frames. The timer leaves those a moment to come that are sent
		// just as often.
		if now := time.Now(); now.Sub(pinged) >= p.links.pingEvery*3/4 {
			if err := p.ping(out); err != nil {
				return err
			}
			pinged = now
			ping.Reset(p.links.pingEvery * 17 / 16)
		}
		p.mu.Lock()
		lent, rest := out.lent, out.rest
		buf, frames := out.queue, out.frames
		if !lent {
			out.frames, out.left, out.rest = 0, false, false
			out.queue, out.taken, out.idle = spare[:0], len(buf), len(buf) == 0 && !rest
			out.large, out.carried = 0, out.large
		}
		p.mu.Unlock()
		if lent {
			select {
			case <-out.wake: // the socket was full
			case <-ping.C:
			case <-out.done:
				return out.err
			}
			continue
		}
		if rest {
			out.conn.SetWriteDeadline(time.Now().Add(p.links.timeout))
			if err := out.socket.Flush(); err != nil {
				return err
			}
		}
		if len(buf) == 0 {
			if spare = buf; rest {
				continue
			}
			select {
			case <-out.wake:
				out.awaitRunnable(p)
			case <-ping.C:
			case <-out.done:
				return out.err
			}
			continue
		}
		p.links.count.framesSent.Add(frames)
		if err := p.writeOut(out, buf); err != nil {
			return err
		}
		if spare = buf; cap(spare) > keepMax {
			spare = nil
		}
	}
}

// writeOut writes to a peer that may take long. No ping is sent meanwhile, so that time does not count as silence: each part has a deadline.
func (p *peerLink) writeOut(out *outbound, buf []byte) error {
	began := p.links.now()
	defer func() {
		now, heard := p.links.now(), out.heard.Load()
		out.heard.CompareAndSwap(heard, min(int64(now), heard+int64(now-began))) // else a pong has just come
	}()
	return writeAll(p.links, out.conn, buf)
}

// writeAll writes in parts, each with its own deadline.
func writeAll(l *Manager, conn net.Conn, buf []byte) error {
	for len(buf) > 0 {
		n := min(len(buf), writeMax)
		conn.SetWriteDeadline(time.Now().Add(l.timeout))
		if _, err := conn.Write(buf[:n]); err != nil {
			return err
		}
		l.count.writes.Add(1)
		l.count.bytesSent.Add(uint64(n))
		buf = buf[n:]
	}
	return nil
}

// ping queues a ping, unless the answers to earlier ones are overdue.
func (p *peerLink) ping(out *outbound) error {
	if p.links.now()-time.Duration(out.heard.Load()) > p.links.timeout {
		return errLinkSilent
	}
	p.mu.Lock()
	p.queuePing(out)
	p.mu.Unlock()
	return nil
}
