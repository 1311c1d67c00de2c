package hub_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway/dialect"
	"innkeeper/transport/gateway/internal/hub"
	"innkeeper/transport/gateway/internal/traffic"
	"innkeeper/transport/limits"
	"innkeeper/transport/ws"
)

// All tests use one channel.
const app, room = "demo", "room"

const (
	outboxBytes    = 4 << 10
	attachTimeout  = 9 * time.Second
	requestTimeout = 10 * time.Second
	reconnectGrace = 40 * time.Second
	memberGrace    = 5 * time.Second
)

// mailbox collects what the hub sends to a fake.
type mailbox[T any] struct {
	mu    sync.Mutex
	items []T
}

func (m *mailbox[T]) put(item T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.items = append(m.items, item)
}

// take waits until the hub is idle, and returns everything since the previous call.
func (m *mailbox[T]) take() []T {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	items := m.items
	m.items = nil
	return items
}

// fakeOwners records frames, and answers none by itself.
type fakeOwners struct{ mailbox[frame.ToOwner] }

func (o *fakeOwners) ToOwner(_ uint32, _ hub.Route, m frame.ToOwner) bool {
	o.put(m)
	return true
}

// bench is a hub with fake owners, on fake time.
type bench struct {
	*hub.Hub
	t          *testing.T
	owners     fakeOwners
	partitions int
	route      hub.Route
	encoder    textEncoder
	format     dialect.Format
	outboxes   ws.Group
	meters     traffic.Meters
	limiters   *limits.Limiters
	stop       func()
}

func runHub(t *testing.T, test func(*bench)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{t: t, partitions: 8, limiters: limits.NewLimiters(), outboxes: ws.Group{Limit: outboxBytes}}
		b.format = dialect.Format{Framing: ws.Unframed, Encoder: &b.encoder}
		b.Hub = hub.New(hub.Config{
			Owners: &b.owners, Partitions: b.partitions, Shards: 2, Meters: &b.meters, Limiters: b.limiters, Clock: time.Now, Now: time.Now,
			OutboxBytes: outboxBytes, RequestsMax: 100, RequestTimeout: requestTimeout, AttachTimeout: attachTimeout,
			ReconnectGrace: reconnectGrace, ConnectionStateTTL: time.Minute,
		})
		b.stop = sync.OnceFunc(b.Close)
		defer b.stop()
		b.newOwner()
		expectFrame[*frame.Snapshot](b)
		test(b)
	})
}

func (b *bench) partition() uint32 { return ring.Partition(ring.Hash(app, room), b.partitions) }

// newOwner gives the channel's partition to an owner with the next epoch.
func (b *bench) newOwner() {
	b.route = hub.Route{Node: fmt.Sprint("n", b.route.Epoch+1), Epoch: b.route.Epoch + 1, Session: b.route.Session + 1}
	b.Routed(b.partition(), b.route)
}

// answer passes a frame from the current owner to the hub, and waits until that has processed it.
func (b *bench) answer(m frame.ToGateway) {
	b.t.Helper()
	if !b.FromOwner(b.route.Node, b.partition(), b.route.Epoch, m) {
		b.t.Fatalf("the hub has refused %+v", m)
	}
	synctest.Wait()
}

func confirmation(r *frame.Register) *frame.Registered {
	return &frame.Registered{App: app, Name: room, Version: r.Version, Counts: r.Counts, Serial: serialAt(0)}
}

// expectFrame returns the only frame that the owners have received since the previous check.
func expectFrame[T frame.ToOwner](b *bench) T {
	b.t.Helper()
	frames := b.owners.take()
	if len(frames) != 1 {
		b.t.Fatalf("the owners have received %d frames, want one %T", len(frames), *new(T))
	}
	m, ok := frames[0].(T)
	if !ok {
		b.t.Fatalf("the owners have received a %T, want a %T", frames[0], m)
	}
	return m
}

// expectPublishes checks the texts of the publishes since the previous check, and returns the publishes. It discards other frames.
func (b *bench) expectPublishes(want ...string) (publishes []*frame.Publish) {
	b.t.Helper()
	var got []string
	for _, m := range b.owners.take() {
		if p, ok := m.(*frame.Publish); ok {
			publishes, got = append(publishes, p), append(got, string(p.Messages[0].Data))
		}
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("the owners have received the publishes %q, want %q", got, want)
	}
	return publishes
}

func serialAt(n int) string { return fmt.Sprintf("01700000000000-%03d@test", n) }

// delivery returns the channel's nth delivery, whose text is n.
func delivery(n int) *frame.Delivery {
	return &frame.Delivery{
		App: app, Name: room, Serial: serialAt(n), Prev: frame.SerialPosition(serialAt(n - 1)),
		Messages: []frame.Message{{Data: fmt.Append(nil, n)}},
	}
}

// textEncoder writes one line for each event. The hub must not call the methods that it lacks.
type textEncoder struct {
	dialect.Encoder
	deliveries atomic.Int64
}

func (e *textEncoder) AppendDelivery(dst []byte, _ dialect.View, d *frame.Delivery) []byte {
	e.deliveries.Add(1)
	return fmt.Appendf(dst, "message %s\n", d.Messages[0].Data)
}

func (*textEncoder) AppendAttached(dst []byte, a dialect.Attached) []byte {
	return fmt.Appendln(dst, withError("attached", a.Err))
}

func (*textEncoder) AppendDetached(dst []byte, d dialect.Detached) []byte {
	return fmt.Appendln(dst, withError("detached", d.Err))
}

func withError(event string, err *errcode.Error) string {
	if err == nil {
		return event
	}
	return fmt.Sprint(event, " ", err.Code)
}

// fakeConn is a connection with at most one attachment. It records its output, its results and its end as lines.
type fakeConn struct {
	b          *bench
	client     hub.Client
	attachment hub.Attachment
	requests   uint32
	lines      mailbox[string]
	calls      atomic.Int64  // of the methods of hub.Connection
	stalled    chan struct{} // if it is not nil, writes block until it is closed
}

func (b *bench) connect(id string) *fakeConn {
	c := &fakeConn{b: b, client: hub.Client{
		Format: &b.format, Session: hub.Session{ID: id, Era: 1}, Meter: b.meters.Of(app), Limiter: b.limiters.Of(app),
		GraceMs: int32(memberGrace.Milliseconds()),
	}}
	c.client.Init(&b.outboxes, c, c)
	c.attachment.Init(&c.client, hub.ChannelKey{App: app, Name: room}, room, nil)
	return c
}

// subscriber returns a connection whose attach has been answered.
func (b *bench) subscriber(id string) *fakeConn {
	b.t.Helper()
	c := b.connect(id)
	c.attach(nil)
	b.answer(confirmation(expectFrame[*frame.Register](b)))
	c.expect("attached")
	return c
}

func (c *fakeConn) attach(options *dialect.AttachOptions) {
	c.requests++
	granted := hub.Subscription{Modes: frame.ModeSubscribe | frame.ModePublish | frame.ModePresence, Options: options}
	c.b.Attach(&c.attachment, hub.Update{Subscription: granted, Number: c.requests})
}

// publish publishes the text of a sequence number.
func (c *fakeConn) publish(sequence int64) {
	p := &frame.Publish{App: app, Name: room, MsgSerial: sequence, Messages: []frame.Message{{Data: fmt.Append(nil, sequence)}}}
	c.b.Publish(&c.client, hub.Publication{Frame: p, Slot: hub.Slot{Sequence: sequence}, Use: c.attachment.Use()}, hub.Queued)
}

// close does what the connection's goroutine does at its end.
func (c *fakeConn) close(reason dialect.CloseReason) {
	c.client.MarkClosed(reason)
	end := hub.Ending{Reason: c.client.CloseReason()}
	end.LeftMs = c.b.LeftMs(end)
	c.b.Closed([]*hub.Attachment{&c.attachment}, end, nil)
}

// expect checks all lines since the previous call.
func (c *fakeConn) expect(want ...string) {
	c.b.t.Helper()
	if got := c.lines.take(); !slices.Equal(got, want) {
		c.b.t.Fatalf("%s has received %q, want %q", c.client.Session.ID, got, want)
	}
}

// Write and SetWriteDeadline implement ws.Sink.
func (c *fakeConn) Write(b []byte) (int, error) {
	if c.stalled != nil {
		<-c.stalled
	}
	for line := range strings.Lines(string(b)) {
		c.lines.put(strings.TrimSpace(line))
	}
	return len(b), nil
}

func (c *fakeConn) SetWriteDeadline(time.Time) error { return nil }

// The remaining methods implement hub.Connection.

func (c *fakeConn) Overflowed()  { c.Disconnect(dialect.CloseOverflow, nil) }
func (c *fakeConn) WriteFailed() { c.Disconnect(dialect.CloseGone, nil) }

func (c *fakeConn) Disconnect(reason dialect.CloseReason, _ *errcode.Error) {
	c.calls.Add(1)
	if c.client.MarkClosed(reason) {
		c.lines.put("closed " + reason.String())
	}
}

func (c *fakeConn) Resolve(slot hub.Slot, r dialect.Result) bool {
	c.calls.Add(1)
	c.lines.put(withError(fmt.Sprint("result ", slot.Sequence), r.Err))
	return false
}

func (c *fakeConn) Identity() *auth.Identity             { c.calls.Add(1); return &auth.Identity{App: app} }
func (c *fakeConn) Users() []string                      { c.calls.Add(1); return []string{"user"} }
func (c *fakeConn) HasUser(id string) bool               { c.calls.Add(1); return id == "user" }
func (c *fakeConn) Describe() (clientID, remote string)  { c.calls.Add(1); return "user", "address" }
func (c *fakeConn) Replaces() uint64                     { return 0 }
func (c *fakeConn) AttachmentFailed()                    { c.calls.Add(1) }
func (c *fakeConn) GatherAttached(dialect.Attached) bool { c.calls.Add(1); return false }
func (c *fakeConn) GatherDetached(dialect.Detached) bool { c.calls.Add(1); return false }
func (c *fakeConn) BeginWait() <-chan struct{}           { c.calls.Add(1); return nil }

func (c *fakeConn) SendResults(*ws.Batch, []dialect.Result) []dialect.Result {
	c.calls.Add(1)
	return nil
}

func (c *fakeConn) ReportAttached(string, hub.Subscription, dialect.Attached, bool) { c.calls.Add(1) }
func (c *fakeConn) ReportDetached(string, dialect.Detached)                         { c.calls.Add(1) }
func (c *fakeConn) ReportLeave(string, string, bool)                                { c.calls.Add(1) }
func (c *fakeConn) ReportOutcome(frame.ToOwner, *errcode.Error)                     { c.calls.Add(1) }
