package transport

import (
	"sync"
	"sync/atomic"

	"innkeeper/channel/frame"
)

// AppStats is what a gateway holds of an app now, and has done for it since its start.
type AppStats struct {
	Connections int64 // greeted, not gone

	Connects        uint64 // greeted
	ConnectsRefused uint64 // because of a limit
	ConnectsFailed  uint64 // for another reason, where it is known whom they were for
	Realtime        uint64 // messages published by connections and accepted
	RealtimeBytes   uint64 // of their data
	REST            uint64 // messages published by Publish and accepted
	RESTBytes       uint64
	Out             uint64 // messages × attachments they were sent to
	OutBytes        uint64 // of their data, whole where a delta was sent

	// Messages that were not taken: because of a limit, or for another reason.
	RealtimeRefused, RealtimeFailed uint64
	RESTRefused, RESTFailed         uint64
}

// Metered reads the figures of all apps that ever came.
func (g *Gateway) Metered() map[string]AppStats {
	apps := map[string]AppStats{}
	g.tallies.Range(func(app, t any) bool {
		apps[app.(string)] = t.(*tally).stats()
		return true
	})
	return apps
}

// tally counts for one app.
type tally struct {
	connections         atomic.Int64
	connects            atomic.Uint64
	connectsRefused     atomic.Uint64
	connectsFailed      atomic.Uint64
	realtimeFaults      faults
	restFaults          faults
	realtime, rest, out traffic
}

type traffic struct{ count, bytes atomic.Uint64 }

func (t *traffic) add(messages, bytes int) {
	t.count.Add(uint64(messages))
	t.bytes.Add(uint64(bytes))
}

// outflow is what one publish comes to for those who receive it, each in a form of its own.
type outflow struct {
	hard            int64           // messages that a connection may be sent per second; 0: any number
	last            *frame.Delivery // the form sent last, and to how many in a row
	run             int
	messages, bytes int // of the forms before
}

// add counts a form that one more attachment is sent.
func (o *outflow) add(d *frame.Delivery) {
	if o.last != d {
		o.sum()
		o.last = d
	}
	o.run++
}

func (o *outflow) sum() {
	if o.run == 0 {
		return
	}
	size := frame.Size(o.last.Messages)
	for i := range o.last.Messages {
		if e := o.last.Messages[i].Edit; e != nil && e.Action == frame.MessageSummary {
			size += len(e.Summary)
		}
	}
	o.messages += o.run * len(o.last.Messages)
	o.bytes += o.run * size
	o.run = 0
}

// count adds it to what an app was sent.
func (o *outflow) count(t *tally) {
	o.sum()
	t.out.add(o.messages, o.bytes)
}

func (t *tally) stats() AppStats {
	return AppStats{
		Connections: t.connections.Load(), Connects: t.connects.Load(),
		ConnectsRefused: t.connectsRefused.Load(), ConnectsFailed: t.connectsFailed.Load(),
		Realtime: t.realtime.count.Load(), RealtimeBytes: t.realtime.bytes.Load(),
		REST: t.rest.count.Load(), RESTBytes: t.rest.bytes.Load(),
		Out: t.out.count.Load(), OutBytes: t.out.bytes.Load(),
		RealtimeRefused: t.realtimeFaults.refused.Load(), RealtimeFailed: t.realtimeFaults.failed.Load(),
		RESTRefused: t.restFaults.refused.Load(), RESTFailed: t.restFaults.failed.Load(),
	}
}

// tallies are those of all apps: app → *tally.
type tallies struct{ sync.Map }

func (m *tallies) of(app string) *tally {
	if t, ok := m.Load(app); ok {
		return t.(*tally)
	}
	t, _ := m.LoadOrStore(app, new(tally))
	return t.(*tally)
}

// come counts a connection that is greeted, until it goes.
func (c *conn) come() {
	c.tally = c.g.tallies.of(c.identity.App)
	c.tally.connections.Add(1)
	c.tally.connects.Add(1)
}

func (c *conn) depart() {
	if c.tally != nil {
		c.tally.connections.Add(-1)
	}
}

// ConnectionsOfApp is how many connections an app has now.
func (g *Gateway) ConnectionsOfApp(app string) int64 {
	if t, ok := g.tallies.Load(app); ok {
		return t.(*tally).connections.Load()
	}
	return 0
}

// ConnectionsOf is how many connections there are now of the apps that has says yes to.
func (g *Gateway) ConnectionsOf(has func(app string) bool) (n int64) {
	g.tallies.Range(func(app, t any) bool {
		if has(app.(string)) {
			n += t.(*tally).connections.Load()
		}
		return true
	})
	return n
}
