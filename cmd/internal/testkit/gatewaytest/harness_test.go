// Package gatewaytest tests the gateway in depth. Its clients speak Ably's protocol, and a fake plays the owners of all partitions.
// It is outside transport/gateway because that folder must not import a dialect.
package gatewaytest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/memnet"
	"innkeeper/cluster/ring"
	"innkeeper/transport/ably"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
	"innkeeper/transport/ws/wstest"
)

const (
	testKey    = "demo.root:secret"
	limitedKey = "demo.limited:secret" // may do only what its capability says
)

func testKeys(t testing.TB) *auth.Keys {
	limited, err := auth.ParseCapability(map[string][]string{
		"read":  {"subscribe"},
		"write": {"publish"},
		"both":  {"subscribe", "publish"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return auth.NewKeys([]auth.Key{
		{App: "demo", ID: "root", Secret: "secret", Capability: auth.AllowAll()},
		{App: "demo", ID: "limited", Secret: "secret", Capability: limited},
	})
}

// owner plays the owners of all partitions. Unless told otherwise it confirms, delivers and acknowledges at once, from
// within ToOwner.
type owner struct {
	g     *gateway.Gateway
	node  string
	stall atomic.Pointer[chan struct{}] // if set, the next Lookup blocks its shard until this is closed

	mu      sync.Mutex
	manual  bool                       // only record
	silent  func(m frame.ToOwner) bool // only record these; nil: none
	refuse  frame.Refusal
	broken  bool // ToOwner returns false
	serials int
	last    map[string]string // channel → serial
	kept    map[string][]*frame.Delivery
	members map[string][]frame.Member // channel → who is present
	page    int                       // publishes in one answer to a History
	evicted string                    // serial: what is behind those before it is not all there any more
	lost    bool                      // says of every Snapshot that messages are lost
	counts  map[string]frame.Counts
	watched map[string]bool
	heard   []heard
	news    chan struct{}
}

type heard struct {
	part  uint32
	route gateway.Route
	m     frame.ToOwner
}

func newOwner() *owner {
	return &owner{
		node: "n1", page: 100, last: map[string]string{}, members: map[string][]frame.Member{}, kept: map[string][]*frame.Delivery{}, counts: map[string]frame.Counts{}, watched: map[string]bool{},
		news: make(chan struct{}, 1),
	}
}

func (o *owner) ToOwner(part uint32, r gateway.Route, m frame.ToOwner) bool {
	if q, ok := m.(*frame.Lookup); ok {
		if proceed := o.stall.Swap(nil); proceed != nil {
			<-*proceed
			return o.g.FromOwner(r.Node, part, r.Epoch, &frame.HistoryResult{Req: q.Req})
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.broken {
		return false
	}
	o.heard = append(o.heard, heard{part, r, m})
	select {
	case o.news <- struct{}{}:
	default:
	}
	if o.manual || o.silent != nil && o.silent(m) {
		return true
	}
	say := func(m frame.ToGateway) { o.g.FromOwner(r.Node, part, r.Epoch, m) }
	switch m := m.(type) {
	case *frame.Snapshot:
		for i := range m.Registers {
			o.register(&m.Registers[i], o.lost, say)
		}
	case *frame.Register:
		o.register(m, false, say)
	case *frame.History:
		say(o.recall(m))
	case *frame.Publish:
		if o.refuse != frame.Accepted {
			say(&frame.Published{Req: m.Req, Refusal: o.refuse})
			return true
		}
		d := o.keep(m)
		say(d)
		o.g.CountPublished(m.App, m.Usage())
		say(&frame.Published{Req: m.Req, Serial: d.Serial})
	case *frame.PresenceChange:
		if o.refuse != frame.Accepted {
			say(&frame.Published{Req: m.Req, Refusal: o.refuse})
			return true
		}
		d := o.change(m)
		say(d)
		o.g.CountPublished(m.App, m.Usage())
		say(&frame.Published{Req: m.Req, Serial: d.Serial})
	case *frame.PresenceQuery:
		say(o.present(m))
	case *frame.List:
		say(&frame.ListResult{Req: m.Req})
	case *frame.Query:
		if o.refuse != frame.Accepted {
			say(&frame.QueryResult{Req: m.Req, Refusal: o.refuse})
			return true
		}
		say(&frame.QueryResult{Req: m.Req, Active: true, Counts: o.counts[m.Name]})
	}
	return true
}

// keep makes a Delivery and has it in the history.
func (o *owner) keep(p *frame.Publish) *frame.Delivery {
	prev := channel.SerialPosition(o.last[p.Name])
	d := &frame.Delivery{
		App: p.App, Name: p.Name, Serial: o.next(p.Name), Prev: prev, ID: p.ID, ConnID: p.ConnID, TimeMs: 1700000000000, Messages: p.Messages,
	}
	o.kept[p.Name] = append(o.kept[p.Name], d)
	return d
}

// recall answers a History. It is complete from every serial that was given here.
func (o *owner) recall(q *frame.History) *frame.HistoryResult {
	r := &frame.HistoryResult{Req: q.Req, Serial: o.last[q.Name], Complete: q.After == "" || strings.HasPrefix(q.After, "017") && q.After >= o.evicted}
	list := slices.Clone(o.kept[q.Name])
	if q.Backwards {
		slices.Reverse(list)
	}
	for _, d := range list {
		if d.Serial <= q.After {
			continue
		}
		if q.Limit > 0 && len(r.Deliveries) == q.Limit || len(r.Deliveries) == o.page {
			r.More = true
			break
		}
		r.Deliveries = append(r.Deliveries, d)
	}
	return r
}

func (o *owner) register(r *frame.Register, lost bool, say func(frame.ToGateway)) {
	changed := o.counts[r.Name] != r.Counts
	o.counts[r.Name], o.watched[r.Name] = r.Counts, r.Watchers > 0
	if r.Confirm {
		counts := r.Counts
		counts[frame.PresenceMembers] = int32(len(o.members[r.Name]))
		say(&frame.Registered{App: r.App, Name: r.Name, Version: r.Version, Serial: o.last[r.Name], Counts: counts, Lost: lost})
	}
	if changed && r.Watchers > 0 {
		say(&frame.Occupancy{App: r.App, Name: r.Name, Counts: r.Counts})
	}
}

func (o *owner) next(name string) string {
	o.serials++
	s := fmt.Sprintf("01700000000000-%03d@test", o.serials)
	o.last[name] = s
	return s
}

func (o *owner) set(f func(o *owner)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f(o)
}

// heardOf is what the owner has heard of one type.
func heardOf[T frame.ToOwner](o *owner) (list []T) {
	o.set(func(o *owner) {
		for _, h := range o.heard {
			if m, ok := h.m.(T); ok {
				list = append(list, m)
			}
		}
	})
	return list
}

// await waits for the first message heard that match accepts, and forgets everything heard up to it.
func await1[T frame.ToOwner](t testing.TB, o *owner, match func(T) bool) (T, heard) {
	t.Helper()
	deadline := time.After(20 * time.Second)
	for {
		o.mu.Lock()
		for i, h := range o.heard {
			if m, ok := h.m.(T); ok && match(m) {
				o.heard = slices.Clone(o.heard[i+1:])
				o.mu.Unlock()
				return m, h
			}
		}
		o.mu.Unlock()
		select {
		case <-o.news:
		case <-deadline:
			t.Fatalf("the owner never heard the expected %T", *new(T))
		}
	}
}

func anyOf[T any](T) bool { return true }

// world is a gateway behind an HTTP server, with an owner that plays along.
type world struct {
	t     testing.TB
	g     *gateway.Gateway
	owner *owner
	dial  func(ctx context.Context, network, addr string) (net.Conn, error)
	addr  string
	srv   *http.Server
	done  chan struct{}

	partitions int
	accepted   atomic.Pointer[chan net.Conn] // if set, receives the server's end of each connection
}

const testPartitions = 8

// Limits and times of the gateway that clients can observe.
const (
	tick          = 50 * time.Millisecond
	drainStep     = 20 * time.Millisecond
	throttleFor   = time.Second
	positionEvery = 30 * time.Second
	syncAgain     = 30 * time.Second
	fencePatience = 3 * time.Second
	fencePace     = time.Second
	fenceRecent   = 10 * time.Second
	flood         = 20

	maxRecentFrames = 32 // that the dialect remembers to recognize a retransmission
)

// newWorld uses unbuffered in-memory connections, or real sockets when tcp is set. Everything is routed to n1, epoch 1, session 1.
func newWorld(t testing.TB, tcp bool, tune func(*gateway.Config)) *world {
	t.Helper()
	o := newOwner()
	cfg := gateway.Config{Owners: o, Auth: testKeys(t), Partitions: testPartitions, NodeID: "n1", Boot: "b1", Shards: 3}
	if tune != nil {
		tune(&cfg)
	}
	w := &world{t: t, g: gateway.New(cfg), owner: o, partitions: cfg.Partitions, done: make(chan struct{})}
	o.g = w.g
	w.route(gateway.Route{Node: "n1", Epoch: 1, Session: 1})
	var ln net.Listener
	if tcp {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ln, w.addr, w.dial = l, l.Addr().String(), (&net.Dialer{}).DialContext
	} else {
		network := memnet.New(1)
		network.SetUnbuffered()
		l, err := network.Host("10.0.0.1").Listen(":80")
		if err != nil {
			t.Fatal(err)
		}
		ln, w.addr = l, l.Addr().String()
		w.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := network.Host("10.0.0.2").Dial(ctx, l.Addr().String())
			if err != nil {
				return nil, err
			}
			return wstest.BufferPongs(c), nil
		}
	}
	w.srv = &http.Server{Handler: w.handler(), ConnState: func(c net.Conn, state http.ConnState) {
		if accepted := w.accepted.Load(); accepted != nil && state == http.StateNew {
			*accepted <- c
		}
	}}
	go func() {
		defer close(w.done)
		w.srv.Serve(ln)
	}()
	return w
}

func (w *world) handler() http.Handler {
	return w.g.WebSocketHandler(ably.Dialect{Keys: w.g.Config().Auth})
}

// partition is where a channel belongs.
func (w *world) partition(app, name string) uint32 {
	return ring.Partition(ring.Hash(app, name), w.partitions)
}

func (w *world) layout(partitions int) {
	w.partitions = partitions
	w.g.Layout(partitions)
}

// stall blocks the shard of a channel until resume is called, so that it handles everything sent meanwhile in one batch.
func (w *world) stall(name string) (resume func()) {
	synctest.Wait()
	proceed := make(chan struct{})
	w.owner.stall.Store(&proceed)
	go w.g.Channels().Lookup(context.Background(), "demo", name, frame.Lookup{})
	synctest.Wait()
	if w.owner.stall.Load() != nil {
		w.t.Fatal("the shard is not blocked")
	}
	return func() {
		synctest.Wait()
		close(proceed)
		synctest.Wait()
	}
}

func (w *world) route(r gateway.Route) {
	for p := range uint32(w.partitions) {
		w.g.Routed(p, r)
	}
}

func (w *world) unroute() {
	for p := range uint32(w.partitions) {
		w.g.Unrouted(p)
	}
}

// warm has the owners answer once, so that requests for these channels are not held back behind the first.
func (w *world) warm(names ...string) {
	w.t.Helper()
	for _, name := range names {
		if _, err := w.g.Channels().Query(context.Background(), "demo", name); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) close() {
	w.g.Close()
	w.srv.Close()
	<-w.done
}

// client is a client of the protocol, reduced to frames.
type client struct {
	t  testing.TB
	ws *websocket.Conn
	f  wire.Format
	id string
}

// connect dials and takes the CONNECTED.
func (w *world) connect(query string) *client {
	w.t.Helper()
	c := w.open(query)
	pm := c.expect(wire.ActionConnected)
	c.id = pm.ConnectionID
	return c
}

// open dials without looking at what comes back. Without a key in the query the full one is used.
func (w *world) open(query string) *client {
	w.t.Helper()
	values, err := url.ParseQuery(query)
	if err != nil {
		w.t.Fatal(err)
	}
	if !values.Has("key") {
		values.Set("key", testKey)
	}
	if !values.Has("v") {
		values.Set("v", "5")
	}
	transport := &http.Transport{DialContext: w.dial, DisableKeepAlives: true}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	ws, _, err := websocket.Dial(ctx, "ws://"+w.addr+"/?"+values.Encode(), &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}})
	if err != nil {
		w.t.Fatalf("dial: %v", err)
	}
	ws.SetReadLimit(-1)
	f, _ := wire.ParseFormat(values.Get("format"))
	return &client{t: w.t, ws: ws, f: f}
}

func (c *client) send(frame []byte) {
	c.t.Helper()
	typ := websocket.MessageText
	if c.f == wire.MsgPack {
		typ = websocket.MessageBinary
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := c.ws.Write(ctx, typ, frame); err != nil {
		c.t.Errorf("send: %v", err)
	}
}

// next reads one frame, nil when there is none within the time.
func (c *client) read(ctx context.Context) (*wire.ProtocolMessage, error) {
	typ, b, err := c.ws.Read(ctx)
	if err != nil {
		return nil, err
	}
	if (typ == websocket.MessageBinary) != (c.f == wire.MsgPack) {
		return nil, fmt.Errorf("frame of WebSocket type %v on a %v connection", typ, c.f)
	}
	pm, err := wire.Decode(c.f, b)
	if err != nil {
		return nil, fmt.Errorf("frame %q: %w", b, err)
	}
	return pm, nil
}

func (c *client) next() *wire.ProtocolMessage {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	pm, err := c.read(ctx)
	if err != nil {
		c.t.Fatalf("read: %v", err)
	}
	return pm
}

func (c *client) expect(a wire.Action) *wire.ProtocolMessage {
	c.t.Helper()
	pm := c.next()
	if pm.Action != a {
		c.t.Fatalf("got %v %+v (error %v), want %v", pm.Action, pm, pm.Error, a)
	}
	return pm
}

// expectAnswers reads the answers to n requests in order, however the server groups them, and returns the last frame.
func (c *client) expectAnswers(a wire.Action, from int64, n int) (pm *wire.ProtocolMessage) {
	c.t.Helper()
	for next, end := from, from+int64(n); next < end; next += int64(pm.Count) {
		if pm = c.expect(a); pm.MsgSerial != next || pm.Count < 1 || next+int64(pm.Count) > end {
			c.t.Fatalf("got %v for %d requests from %d, want at most %d from %d", a, pm.Count, pm.MsgSerial, end-next, next)
		}
	}
	return pm
}

// quiet checks that nothing is on its way to the client: what it asks now is answered first.
func (c *client) quiet() {
	c.t.Helper()
	c.send(wire.AppendHeartbeat(nil, c.f, "quiet"))
	if pm := c.next(); pm.Action != wire.ActionHeartbeat || pm.ID != "quiet" {
		c.t.Fatalf("got %v %+v, want nothing", pm.Action, pm)
	}
}

// ends checks that the socket is closed by the server, and returns the close status.
func (c *client) ends() websocket.StatusCode {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	for {
		if _, _, err := c.ws.Read(ctx); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				c.t.Fatalf("the connection lives on: %v", err)
			}
			c.ws.CloseNow()
			return websocket.CloseStatus(err)
		}
	}
}

func (c *client) attach(name string, params map[string]string) *wire.ProtocolMessage {
	c.t.Helper()
	c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name, Params: params}))
	pm := c.expect(wire.ActionAttached)
	if pm.Channel != name {
		c.t.Fatalf("attached %q, want %q", pm.Channel, name)
	}
	return pm
}

func (c *client) publish(name string, serial int64, texts ...string) {
	c.t.Helper()
	var list []frame.Message
	for _, s := range texts {
		list = append(list, frame.Message{Name: "m", Kind: frame.StringData, Data: []byte(s)})
	}
	c.send(wire.AppendPublish(nil, c.f, name, serial, nil, list...))
}

func (c *client) close() { c.ws.CloseNow() }

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for range 2000 {
		if ok() {
			return
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatalf("never: %s", what)
}
