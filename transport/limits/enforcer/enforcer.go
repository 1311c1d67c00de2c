// Package enforcer applies limits on a node, and allocates quota to all nodes while its node leads. Package limits decides;
// this package keeps it supplied with what the partition log, the members and the meter say.
//
//   - enforcer.go: admission of channels, and the loop that renews the node's quota lease.
//   - leader.go: the request to the leader, and the leader's answer.
//   - sets.go: limits as operators set them, rows of the partition log.
//   - monthly.go: monthly quotas.
//   - levels.go: how each limit stands, and who is notified of a change.
package enforcer

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/transport/limits"
	"innkeeper/transport/telemetry/meter"
)

// How a node talks to the leader about limits.
const (
	limitsEvery   = 500 * time.Millisecond
	limitsAgain   = 100 * time.Millisecond // while a request for quota waits
	limitsTimeout = time.Second
)

// denseScopesMax is the number of scopes with limits up to which a node reports even the idle ones. That keeps spare quota on every
// node, so the first client of an idle app does not wait for the leader.
const denseScopesMax = 100

// Log is what an Enforcer needs of the partition log.
type Log interface {
	Row(table, key string) (tables.Row, bool)
	Rows(table string) (rows []tables.Row, version uint64)
	Put(context.Context, tables.Put) (version uint64, err error)
	Delete(ctx context.Context, table, key string) (version uint64, err error)
	Announce(context.Context, Change) error
}

// Cluster is what an Enforcer needs to know about the members.
type Cluster interface {
	Self() tables.Member
	Members() []tables.Member // without those that are dead
	Leader() string           // a node id, "" while unknown
	Leads() bool              // this node leads, and holds a lease
	Term() uint64
}

// Config is what an Enforcer is made of.
type Config struct {
	Log     Log
	Cluster Cluster
	// AskLeader sends a request to another node's Answer.
	AskLeader func(ctx context.Context, leader string, request []byte) ([]byte, error)
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	// Channels and Connections are how many of them this node has open, of the apps that has names.
	Channels, Connections func(has func(app string) bool) int64
	// ChannelsOf and ConnectionsOf are how many of them this node has open of one app.
	ChannelsOf, ConnectionsOf func(app string) int64
	// ActiveApps yields the apps that have channels or connections on this node. It may repeat an app.
	ActiveApps iter.Seq[string]
	// Open is what each app has open in the cluster; whole says that all nodes have reported.
	Open func() (apps map[string]meter.Now, whole bool)
	// Retained returns the bytes that each app retains in the cluster.
	Retained func() map[string]int64
	// Workers returns each app's usage of a limit on worker groups.
	Workers func(n limits.Name) map[string]int64
	// Month returns the counters of a series in the month that begins at startMs.
	Month    func(series string, startMs int64) meter.Counters
	Features protocol.Gate
	Clock    *clock.Clock // nil: the local clock
	// Declared returns what the configuration in effect declares. Apply must be called when that changes. It may be nil.
	Declared func() Declared
	// Apps are the ids of all apps, in order.
	Apps func() []string
	// Accounts returns a function that looks up the account of an app. Call AccountsChanged when its result changes.
	Accounts func() func(app string) string
	// NewApps are the limits of apps that are created at run time.
	NewApps func() (limits.Entry, error)
	// Changed is called when other limits may apply to the channels of any app.
	Changed func()
	// ChannelLimitsChanged is called instead with the apps for which OfChannel may have changed, if those are known.
	ChannelLimitsChanged func(apps []string)
	Logger               *slog.Logger
}

// Enforcer applies limits on this node, and allocates quota for the cluster while the node leads. It implements
// host.Admission. Run has to be called once.
type Enforcer struct {
	Config
	Gates   *limits.Gates
	Purse   *limits.Purse
	monthly monthly
	short   chan struct{} // capacity 1: a request for quota waits

	declared     atomic.Pointer[Declared] // as of the last Apply
	missingPlans atomic.Pointer[map[limits.Scope]string]
	plans        map[string]limits.Set // by name; used only by Update

	refusedChannels sync.Map // app → *atomic.Uint64: channels that were not opened

	mu     sync.Mutex
	leader *limits.Leader
	term   uint64 // of leader

	watches map[limits.Key]*limits.Watch // of the leader
	asked   map[limits.Key]float64       // rates asked for in the cluster, as the leader reported last
	values  map[limits.Key]int64         // as of the last second
}

// New makes an Enforcer that knows no limits yet.
func New(c Config) *Enforcer {
	e := &Enforcer{Config: c, Gates: limits.NewGates(), short: make(chan struct{}, 1)}
	e.monthly.c, e.monthly.gates = &e.Config, e.Gates
	e.Purse = limits.NewPurse(e.Gates, e.used, func() {
		select {
		case e.short <- struct{}{}:
		default:
		}
	})
	e.setGates(nil, 0)
	return e
}

// used is how much this node has open of what a limit counts.
func (e *Enforcer) used(n limits.Name, of limits.Scope, has func(app string) bool) int64 {
	app, one := of.App()
	switch {
	case one && n == limits.Channels:
		return e.ChannelsOf(app)
	case one:
		return e.ConnectionsOf(app)
	case n == limits.Channels:
		return e.Channels(has)
	}
	return e.Connections(has)
}

// Limited implements host.Admission.
func (e *Enforcer) Limited(app string) bool {
	return e.Gates.MustAsk(limits.Channels, limits.ChannelRate, app)
}

// Ask implements host.Admission.
func (e *Enforcer) Ask(app string, done func(frame.Refusal)) {
	if r := e.Gates.Of(app).Spend(limits.ChannelRate, 1); r != nil {
		e.refuse(app)
		done(frame.OpenedTooFast)
		return
	}
	e.Purse.Ask(time.Now(), limits.Channels, app, func(v limits.Verdict, s limits.Scope) {
		switch {
		case v == limits.Granted:
			done(frame.Accepted)
			return
		case v == limits.Unknown:
			done(frame.Busy)
		case s.Kind() == "account":
			done(frame.AccountChannels)
		default:
			done(frame.TooManyChannels)
		}
		e.refuse(app)
		if v == limits.Full {
			e.Gates.Refused(limits.Key{Scope: s, Name: limits.Channels})
		}
	})
}

// Settle implements host.Admission.
func (e *Enforcer) Settle(app string, open func()) { e.Purse.Settle(limits.Channels, app, open) }

// refuse counts a channel that was not opened.
func (e *Enforcer) refuse(app string) {
	n, ok := e.refusedChannels.Load(app)
	if !ok {
		n, _ = e.refusedChannels.LoadOrStore(app, new(atomic.Uint64))
	}
	n.(*atomic.Uint64).Add(1)
}

// RefusedChannels calls yield with each app of which channels were not opened, and how many.
func (e *Enforcer) RefusedChannels(yield func(app string, n uint64)) {
	e.refusedChannels.Range(func(app, n any) bool {
		yield(app.(string), n.(*atomic.Uint64).Load())
		return true
	})
}

// OfChannel returns the limits that each channel of an app applies itself; 0 is none.
func (e *Enforcer) OfChannel(app string) (members, rate int) {
	g := e.Gates.Of(app)
	return int(g.Single(limits.PresenceMembers)), int(g.Single(limits.ChannelMessageRate))
}

// Run renews the quota lease until ctx ends.
func (e *Enforcer) Run(ctx context.Context) {
	var quotas sync.WaitGroup
	quotas.Go(func() { e.monthly.run(ctx) })
	defer quotas.Wait()
	// Not a tick.Ticker: if all nodes reported at the instant at which the leader looks, it could miss one report and read another twice.
	tick := time.NewTicker(limitsEvery)
	defer tick.Stop()
	again := time.NewTimer(time.Hour)
	defer again.Stop()
	var reported time.Time // when demands were reported
	for {
		select {
		case <-e.short:
		case <-again.C:
		case <-tick.C:
		case <-ctx.Done():
			e.Purse.Close()
			return
		}
		if e.Gates.Any() || e.declares() || e.Purse.Waiting() {
			now := time.Now()
			whole := now.Sub(reported) >= time.Second-limitsEvery/2
			if whole {
				reported = now
			}
			e.sync(ctx, whole)
			if whole {
				e.watch(ctx, now)
			}
		}
		if e.Purse.Waiting() {
			again.Reset(limitsAgain)
		}
	}
}

var _ host.Admission = (*Enforcer)(nil)
