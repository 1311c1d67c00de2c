package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

// conn is one client's connection: one WebSocket. It stays thin, since most connections are idle most of the time.
type conn struct {
	// Static once the read loop runs.
	g          *Gateway
	raw        net.Conn
	rc         syscall.RawConn // nil with TLS, and where a write cannot be tried without waiting
	records    *records        // nil without TLS
	id         string
	key        string // connection key, see resume.go
	format     wire.Format
	noEcho     bool
	heartbeats bool         // the client may not see pings
	version    wire.Version // 0 unless the client is an SDK
	idle       int32        // ms: the silence that the client is promised not to see
	since      int64
	resumed    bool         // another socket had the connection before
	era        uint64       // grows whenever the connection is resumed
	before     uint64       // era of the socket that it was resumed from
	remainMs   int64        // how long members stay when the connection breaks
	tally      *tally       // of its app; nil when it was not greeted
	gate       *limits.Gate // of its app; nil when it was refused
	claims     string       // the app of a refused client's key, if there is such a key

	// Owned by the read loop.
	identity    auth.Identity
	in          reader
	attachments attachments
	rates       *rates // nil unless what it publishes is limited
	numbered    int64  // msgSerial that number gave last; 0: no frame that takes one has come

	// Shared.
	who      atomic.Pointer[auth.Identity] // the same identity, for others than the read loop; nil until there is one
	heard    atomic.Bool                   // since the last sweep
	spoke    atomic.Bool                   // since the last sweep: it said more than pongs
	lively   atomic.Bool                   // the read loop waits for more, instead of ending when there is nothing
	greeted  atomic.Bool                   // CONNECTED was sent
	ended    atomic.Uint32                 // an ending
	opened   atomic.Int32                  // attachments, for introspection
	failures atomic.Bool                   // some of them have failed since the last look
	out      outbox
	acks     acks
	outbound atomic.Pointer[outbound] // nil unless what it is sent is limited
	met      *ClientEvent             // told at the end; nil when it began unwatched. Static once the read loop runs

	lapse lapse // guarded by lapses.mu

	// Guarded by the sweeper's slot.
	slot  int
	index int

	// Owned by the sweeping goroutine.
	pings     uint8  // since the last sign of life
	lags      bool   // the last one is behind a backlog
	quiet     uint16 // visits since the last HEARTBEAT
	lastAcked uint32 // what peerAcked said at the last visit
}

// open binds the connection to its socket.
func (c *conn) open(raw net.Conn) {
	c.raw = raw
	if sc, ok := raw.(syscall.Conn); ok {
		if rc, err := sc.SyscallConn(); err == nil {
			c.rc = rc
		}
	}
	if c.rc == nil {
		c.records = recordsBelow(raw)
		return
	}
	_, layered := raw.(interface{ NetConn() net.Conn }) // what lies above a socket may have read ahead
	if d, ok := raw.(interface{ Direct() bool }); !layered || ok && d.Direct() {
		c.in.direct, c.in.try = true, c.tryRead
	}
}

// connect is what a client asks for in the query of its upgrade.
type connect struct {
	resume  string // a connection key, of resume or recover
	refusal *errcode.Error
	fenced  bool // the node could not serve clients when it read this

	notResumed *errcode.Error // why the connection is a new one
}

// setUp reads the query and fills the connection's static fields. Strings that are kept are copied, else they would
// keep the whole request alive.
func (c *conn) setUp(r *http.Request) connect {
	query, err := url.ParseQuery(r.URL.RawQuery)
	var k connect
	var known bool
	var identity auth.Identity
	c.format, known = wire.ParseFormat(query.Get("format"))
	version, served := wire.ParseVersion(query.Get("v"))
	if wire.NamesSDK(query, r.Header.Get("Ably-Agent")) {
		c.version = version
	}
	c.noEcho = query.Get("echo") == "false"
	c.heartbeats = needsHeartbeats(query, r.Header)
	c.idle = idleInterval(query.Get("heartbeatInterval"))
	c.since = time.Now().UnixMilli()
	if k.resume = query.Get("resume"); k.resume == "" {
		k.resume = query.Get("recover")
	}
	var badRemain *errcode.Error
	c.remainMs, badRemain = parseRemain(query.Get("remainPresentFor"))
	switch {
	case badRemain != nil:
		k.refusal = badRemain
	case err != nil:
		k.refusal = errcode.Errorf(errcode.BadRequest, "the query of the URL cannot be read")
	case !known:
		k.refusal = errcode.Errorf(errcode.BadParamValue, "unknown format %q (want json or msgpack)", query.Get("format"))
	case !served:
		k.refusal = errcode.Errorf(errcode.BadVersion, "protocol version %q is not served (want 2 or newer)", query.Get("v"))
	default:
		var cred auth.Credentials
		if cred, k.refusal = auth.FromUpgrade(r, query); k.refusal == nil {
			identity, k.refusal = c.g.cfg.Auth.Authenticate(cred)
		}
	}
	c.identity = identity
	c.identity.ClientID = strings.Clone(identity.ClientID)
	if k.refusal != nil {
		c.claims = c.g.claimedApp(r)
	}
	if k.refusal == nil {
		who := c.identity
		c.who.Store(&who)
	}
	return k
}

// needsHeartbeats says whether a client needs HEARTBEAT frames, as it may not see pings. SDKs that need them say true, bounce or nothing:
// ably-java and ably-python leave the parameter out. Other clients have to ask for them.
func needsHeartbeats(query url.Values, header http.Header) bool {
	if said := query.Get("heartbeats"); said != "" {
		return said != "false"
	}
	return wire.NamesSDK(query, header.Get("Ably-Agent"))
}

// run is the read loop. It ends when the connection does, and leaves nothing behind; or while the client is silent, and begins
// again when there is something to do.
func (c *conn) run() {
	for c.ended.Load() == uint32(running) {
		err := c.step()
		if err == errDry {
			if c.dryUp() {
				return
			}
			c.lively.Store(true)
		} else if err != nil {
			break
		}
	}
	defer c.g.conns.Done()
	c.end(endGone, 0, nil) // unless it ended for a better reason
	c.announceClosed()
	c.leaveChannels()
	c.logEnd()
	c.depart() // before the goodbye, which may take a moment: who comes back must not meet himself at a limit
	c.finish()
	c.g.holders.leave(c, time.Now(), c.g.cfg.ConnectionStateTTL)
	c.g.lapses.remove(c)
	c.g.sweeper.remove(c)
}

// tryElsewhere is the status of a DISCONNECTED in place of CONNECTED that makes SDKs try their fallback hosts, which may be
// other nodes.
const tryElsewhere = 503

// greet sends CONNECTED, or why not, which it returns. The connection is in the sweeper already, so a fence that falls now is seen either
// here or by those who end all connections.
func (c *conn) greet(k connect) *errcode.Error {
	if k.refusal == nil {
		if old := c.g.holders.hold(c); old != nil {
			old.end(endSuperseded, 1000, nil)
		}
	}
	switch {
	case k.fenced || c.g.fenced.Load(): // before a refusal: without the cluster it is not known what keys there are
		c.dismiss(endFenced, errFenced.WithStatus(tryElsewhere))
	case k.refusal != nil:
		c.g.log.Debug("connect refused", "error", k.refusal, "remote", c.raw.RemoteAddr())
		c.refuse(endRefused, k.refusal)
		if c.claims != "" {
			c.g.tallies.of(c.claims).connectsFailed.Add(1)
		}
	case c.g.draining.Load():
		c.dismiss(endDrained, errDraining.WithStatus(tryElsewhere))
	default:
		settle, refusal := c.admit()
		if refusal != nil {
			return refusal
		}
		settle(c.come)
		c.sendConnected(k.notResumed)
		c.g.judge(c) // credentials that changed meanwhile are seen here or by those who look at all connections
	}
	return k.refusal
}

// sendConnected tells the client who it is and what this server does, after connect and after each AUTH.
func (c *conn) sendConnected(err *errcode.Error) {
	cfg := &c.g.cfg
	c.reply(func(dst []byte) []byte {
		return wire.AppendConnected(dst, c.format, &wire.Connected{
			ConnectionID: c.id,
			Details: wire.ConnectionDetails{
				ClientID:           c.identity.ClientID,
				ConnectionKey:      c.key,
				MaxMessageSize:     c.maxSize(),
				MaxFrameSize:       cfg.MaxFrameSize,
				MaxInboundRate:     c.maxInboundRate(),
				ConnectionStateTTL: cfg.ConnectionStateTTL.Milliseconds(),
				MaxIdleInterval:    int64(c.idle),
				ServerID:           cfg.NodeID,
			},
			Error: err,
		})
	})
	c.greeted.Store(true)
}

// logEnd notes why the connection ended. That a client was cut off because it did not read is worth an operator's eye.
func (c *conn) logEnd() {
	level := slog.LevelDebug
	if ending(c.ended.Load()) == endOverflow {
		level = slog.LevelWarn
	}
	c.g.log.Log(context.Background(), level, "connection ended", "connection", c.id, "app", c.identity.App,
		"reason", ending(c.ended.Load()).String(), "remote", c.raw.RemoteAddr())
}

// buffers holds what frames are read into. Nothing that is decoded from a buffer refers to it.
var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 4<<10); return &b }}

const bufferKeep = 64 << 10

var errFrameTooLarge = errors.New("frame too large")

// step reads and serves one message. An error is the connection's end, except errDry.
func (c *conn) step() error {
	h, err := c.nextData(true) // waits here
	if err == nil {
		c.g.cfg.Brake.Wait()
		buf := buffers.Get().(*[]byte)
		var b []byte
		b, err = c.message((*buf)[:0], h)
		if err == nil && c.ended.Load() == uint32(running) {
			if !c.spoke.Load() {
				c.spoke.Store(true)
			}
			c.g.count.framesIn.Add(1)
			c.g.count.bytesIn.Add(uint64(len(b)))
			c.serve(b)
		}
		if cap(b) <= bufferKeep {
			*buf = b
			buffers.Put(buf)
		}
	}
	if bad, ok := err.(violation); ok {
		c.answer(append([]byte{opClose, byte(2 + len(bad)), statusBad >> 8, statusBad & 0xff}, bad...))
	}
	if err == errFrameTooLarge {
		c.fail(endProtocol, 1009, errcode.Errorf(errcode.TooLarge, "a frame exceeds the limit of %d bytes", c.g.cfg.MaxFrameSize))
	}
	return err
}

// serve does what one frame asks for. Actions that no client sends, and those nobody knows, are ignored.
func (c *conn) serve(frame []byte) {
	pm, err := wire.Decode(c.format, frame)
	if err != nil {
		info := errcode.From(err)
		c.g.log.Debug("unreadable frame", "connection", c.id, "error", info)
		c.fail(endProtocol, 1007, info)
		return
	}
	switch pm.Action {
	case wire.ActionHeartbeat:
		// A ping. Those of ably-java have no id.
		c.reply(func(dst []byte) []byte { return wire.AppendHeartbeat(dst, c.format, pm.ID) })
	case wire.ActionAttach:
		c.attach(pm)
	case wire.ActionDetach:
		c.detach(pm)
	case wire.ActionMessage:
		c.publish(pm)
	case wire.ActionPresence:
		c.presence(pm)
	case wire.ActionAnnotation:
		c.annotate(pm)
	case wire.ActionObject:
		c.nack(pm, errcode.Errorf(errcode.BadRequest, "%s is not supported yet", pm.Action))
	case wire.ActionSync:
		c.askSync(pm)
	case wire.ActionClose:
		c.end(endClosed, 1000, wire.AppendClosed(begin(nil), c.format))
	case wire.ActionDisconnect:
		c.end(endLeft, 1000, nil)
	case wire.ActionAuth:
		c.reauth(pm)
	}
}

// reply sends one frame from the read loop.
func (c *conn) reply(encode func(dst []byte) []byte) {
	f := flushers.Get().(*flusher)
	defer flushers.Put(f)
	f.encode = encode(begin(f.encode))
	c.settle(f, c.out.append(append([]byte(nil), seal(f.encode, c.format)...), c.g.cfg.OutboxBytes))
}

// settle does what the outcome of an append asks for, right away.
func (c *conn) settle(f *flusher, a appended) {
	switch a {
	case first, urgent:
		c.flush(f)
	case overflow:
		c.overflow()
	}
}

// flushNow writes what is pending.
func (c *conn) flushNow() {
	f := flushers.Get().(*flusher)
	c.flush(f)
	flushers.Put(f)
}
