package gateway

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/activeset"
	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// AppStats is one app's usage of a gateway, and what it was given by CountPublished. All fields but Connections count from the gateway's start.
type AppStats struct {
	Connections int64 // accepted and still open

	Connects        uint64 // accepted
	ConnectsRefused uint64 // because of a limit
	ConnectsFailed  uint64 // for another reason, if the app is known
	Realtime        uint64 // messages accepted from connections
	RealtimeBytes   uint64
	REST            uint64 // messages accepted through Channels.Publish
	RESTBytes       uint64
	Out             uint64 // messages times the attachments that received them
	OutBytes        uint64 // a delta counts as the whole message

	PresenceIn, PresenceInBytes   uint64 // accepted changes, and members that enter with an attachment
	PresenceOut, PresenceOutBytes uint64 // events and listed members, times the attachments that received them
	History, HistoryBytes         uint64 // see Channels.CountHistory

	// Messages that were refused because of a limit, or failed for another reason.
	RealtimeRefused, RealtimeFailed uint64
	RESTRefused, RESTFailed         uint64
}

// Metered yields the usage of the apps that have clients, or have used this gateway within activeset.Linger. Call it periodically.
func (g *Gateway) Metered(yield func(app string, usage AppStats) bool) {
	for app, m := range g.meters.all {
		usage := AppStats{
			Connections: m.connections.Load(), Connects: m.connects.Load(),
			ConnectsRefused: m.connectsRefused.Load(), ConnectsFailed: m.connectsFailed.Load(),
			Realtime: m.realtime.messages.Load(), RealtimeBytes: m.realtime.bytes.Load(),
			REST: m.rest.messages.Load(), RESTBytes: m.rest.bytes.Load(),
			Out: m.out.messages.Load(), OutBytes: m.out.bytes.Load(),
			PresenceIn: m.presenceIn.messages.Load(), PresenceInBytes: m.presenceIn.bytes.Load(),
			PresenceOut: m.presenceOut.messages.Load(), PresenceOutBytes: m.presenceOut.bytes.Load(),
			History: m.history.messages.Load(), HistoryBytes: m.history.bytes.Load(),
			RealtimeRefused: m.realtime.refused.Load(), RealtimeFailed: m.realtime.failed.Load(),
			RESTRefused: m.rest.refused.Load(), RESTFailed: m.rest.failed.Load(),
		}
		if !yield(app, usage) {
			return
		}
	}
	g.meters.active.Expire(time.Now(), func(m *appMeter) bool { return m.clientBytes() > 0 })
}

// ConnectionsOfApp returns the number of an app's open connections.
func (g *Gateway) ConnectionsOfApp(app string) int64 {
	if m, ok := g.meters.byApp.Load(app); ok {
		return m.(*appMeter).connections.Load()
	}
	return 0
}

// ConnectedApps yields the apps that have open connections.
func (g *Gateway) ConnectedApps(yield func(app string) bool) {
	g.meters.all(func(app string, m *appMeter) bool { return m.connections.Load() == 0 || yield(app) })
}

// Admitted returns the number of open connections of all apps.
func (g *Gateway) Admitted() (n int64) {
	for _, m := range g.meters.all {
		n += m.connections.Load()
	}
	return n
}

// appMeters maps apps to their *appMeter.
type appMeters struct {
	byApp  sync.Map
	active activeset.Set[*appMeter]
}

// of returns the meter of an app, and marks the app as active.
func (m *appMeters) of(app string) *appMeter {
	found, ok := m.byApp.Load(app)
	if !ok {
		app = strings.Clone(app)
		found, _ = m.byApp.LoadOrStore(app, &appMeter{app: app})
	}
	meter := found.(*appMeter)
	m.active.Use(meter.app, meter, &meter.activity)
	return meter
}

// all yields the active apps, which include all that have clients.
func (m *appMeters) all(yield func(string, *appMeter) bool) { m.active.All(yield) }

type appMeter struct {
	app      string
	activity activeset.Member

	connections, attachments, tokenBytes      atomic.Int64
	connects, connectsRefused, connectsFailed atomic.Uint64
	realtime, rest, out                       traffic
	presenceIn, presenceOut, history          volume
	conns                                     appConns
}

type volume struct{ messages, bytes atomic.Uint64 }

func (v *volume) add(messages, bytes int) {
	if messages > 0 {
		v.messages.Add(uint64(messages))
		v.bytes.Add(uint64(bytes))
	}
}

func (v *volume) addMembers(members ...frame.Member) {
	v.add(len(members), frame.PresenceSize(members))
}

// CountHistory records that a request has returned past messages or presence events to an app. History and Lookup count nothing themselves,
// because callers filter their results, and the node also uses them.
func (c *Channels) CountHistory(app string, messages, bytes int) {
	c.hub.meters.of(app).history.add(messages, bytes)
}

type traffic struct {
	volume
	refused, failed atomic.Uint64
}

func (t *traffic) countFailure(err *errcode.Error, messages int) {
	if err.StatusCode == http.StatusTooManyRequests || err.Code == errcode.ChannelLimit {
		t.refused.Add(uint64(messages))
	} else {
		t.failed.Add(uint64(messages))
	}
}

// outboundUsage sums up one fan-out. It measures a variant once for each run of attachments that receive it.
type outboundUsage struct {
	rateLimit int64 // messages per second and connection; 0 for none

	current         *frame.Delivery
	recipients      int // of current
	messages, bytes int // of the earlier runs

	presence, presenceBytes int // likewise
}

func (u *outboundUsage) add(d *frame.Delivery) {
	if u.current != d {
		u.endRun()
		u.current = d
	}
	u.recipients++
}

func (u *outboundUsage) endRun() {
	if u.recipients == 0 {
		return
	}
	size := frame.Size(u.current.Messages)
	for i := range u.current.Messages {
		if e := u.current.Messages[i].Edit; e != nil && e.Action == frame.MessageSummary {
			size += len(e.Summary)
		}
	}
	u.messages += u.recipients * len(u.current.Messages)
	u.bytes += u.recipients * size
	u.presence += u.recipients * len(u.current.Presence)
	u.presenceBytes += u.recipients * frame.PresenceSize(u.current.Presence)
	u.recipients = 0
}

func (u *outboundUsage) addTo(m *appMeter) {
	u.endRun()
	m.out.add(u.messages, u.bytes)
	m.presenceOut.add(u.presence, u.presenceBytes)
}
