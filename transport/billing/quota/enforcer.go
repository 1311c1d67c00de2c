package quota

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/tick"
	"innkeeper/actor/std/wakeup"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/limits"
)

const (
	reportInterval = 500 * time.Millisecond
	reportRetry    = 100 * time.Millisecond // while a request waits for quota
	// A report gets more time for each of its limits. Otherwise the first one to a busy new leader could time out again and again.
	reportTimeout, reportTimeoutEach = time.Second, 250 * time.Microsecond
)

// denseScopesMax is the number of scopes with limits up to which a node reports even the idle ones. That keeps spare quota on every
// node, so the first client of an idle app does not wait for the leader.
const denseScopesMax = 100

// Log is what an Enforcer needs of the partition log.
type Log interface {
	tables.Log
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
	// ChannelsOf and ConnectionsOf count what an app has open on this node.
	ChannelsOf, ConnectionsOf func(app string) int64
	// ActiveApps yields the apps that have channels or connections on this node. It may repeat an app.
	ActiveApps iter.Seq[string]
	// Open is what each app has open in the cluster; whole says that all nodes have reported.
	Open func() (apps map[string]meter.Now, whole bool)
	// OpenChannels returns the channels of Open for one app.
	OpenChannels func(app string) (n int64, whole bool)
	// Retained returns the bytes that each app retains in the cluster.
	Retained func() map[string]int64
	// Workers returns an app's usage of a limit on worker groups. On the leader, WorkerApps returns the apps for which that may be changing.
	Workers    func(n limits.Name, app string) int64
	WorkerApps func() []string
	// TakeCounted returns the apps whose counters have grown since the previous call, while this node leads.
	TakeCounted func() []string
	// Meter is a function, because the meter is created after the Enforcer.
	Meter func() Meter
	Clock *clock.Clock // nil: the local clock
	// Declared returns what the configuration in effect declares. Update must receive all rows when that changes. It may be nil.
	Declared func() Declared
	// AccountOf returns the account of an app, and AppsOf the apps of an account. Call AccountsChanged when their results change.
	AccountOf func(app string) string
	AppsOf    func(account string) iter.Seq[string]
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
	*policy
	*store
	*levels
	Limiters *limits.Limiters
	Quotas   *limits.Quotas

	leader  leader
	monthly *monthly
	urgent  wakeup.Signal // capacity 1: a report is due

	refusedChannels sync.Map // app → *atomic.Uint64: channels that were not opened
}

// New returns an Enforcer that knows only the declared limits.
func New(c Config) *Enforcer {
	e := &Enforcer{Config: c, policy: newPolicy(c.Logger), Limiters: limits.NewLimiters(), urgent: wakeup.New()}
	e.store = &store{&e.Config, e.policy}
	e.leader = leader{c: &e.Config, limiters: e.Limiters}
	e.monthly = newMonthly(&e.Config, e.Limiters)
	e.levels = &levels{c: &e.Config, limiters: e.Limiters, leader: &e.leader, monthly: e.monthly}
	e.Quotas = limits.NewQuotas(e.Limiters, e.openHere, e.urgent.Raise)
	e.replace(tables.Changes{Complete: true})
	return e
}

func (e *Enforcer) openHere(n limits.Name, app string) int64 {
	if n == limits.Channels {
		return e.ChannelsOf(app)
	}
	return e.ConnectionsOf(app)
}

// Update applies changes of Table. If they are complete, it also applies what the configuration declares.
func (e *Enforcer) Update(changes tables.Changes) {
	defer e.urgent.Raise() // the leader grants nothing under a new limit until every node knows it
	if changes.Complete {
		e.replace(changes)
		e.Changed()
		return
	}
	sets := e.policy.update(changes)
	var reconfigure []string
	for scope, is := range sets {
		was := e.Limiters.Limits(scope)
		if was[limits.PresenceMembers] != is[limits.PresenceMembers] || was[limits.ChannelMessageRate] != is[limits.ChannelMessageRate] {
			reconfigure = slices.AppendSeq(reconfigure, e.Limiters.Apps(scope))
		}
	}
	e.Limiters.Update(changes.Version, sets)
	e.monthly.limitsChanged(maps.Keys(sets))
	e.levels.limitsChanged(maps.Keys(sets))
	if len(reconfigure) > 0 {
		e.ChannelLimitsChanged(reconfigure)
	}
}

func (e *Enforcer) replace(all tables.Changes) {
	declared := &Declared{}
	if e.Declared != nil {
		*declared = e.Declared()
	}
	sets := e.policy.replace(all, declared)
	e.Limiters.Set(limits.Config{Sets: sets, MessageSizes: declared.MessageSizes, Account: e.AccountOf, AppsOf: e.AppsOf, Version: all.Version})
	e.monthly.allLimitsChanged()
	e.levels.limitsChanged(maps.Keys(sets))
}

// UpdateLevels applies changes of TableLevels.
func (e *Enforcer) UpdateLevels(changes tables.Changes) {
	e.monthly.update(changes)
	e.levels.update(changes)
}

// UpdateAccounts applies changes of accounts.Table, which has the billing cycles.
func (e *Enforcer) UpdateAccounts(changes tables.Changes) {
	if changes.Complete {
		e.monthly.allLimitsChanged()
		return
	}
	for id := range changes.Keys {
		e.monthly.cycleChanged(limits.AccountScope(id))
		for app := range e.AppsOf(id) {
			e.monthly.cycleChanged(limits.AppScope(app))
		}
	}
}

// AccountsChanged applies the limits of the accounts to which some apps belong now.
func (e *Enforcer) AccountsChanged(apps []string) {
	changed := slices.DeleteFunc(slices.Clone(apps), func(app string) bool { return !e.Limiters.AccountChanged(app) })
	for _, app := range apps {
		e.monthly.cycleChanged(limits.AppScope(app))
	}
	if len(changed) > 0 {
		e.ChannelLimitsChanged(changed)
	}
}

// Limited implements host.Admission.
func (e *Enforcer) Limited(app string) bool {
	return e.Limiters.Restricts(limits.Channels, limits.ChannelRate, app)
}

// Ask implements host.Admission.
func (e *Enforcer) Ask(app string, done func(frame.Refusal)) {
	if r := e.Limiters.Of(app).Spend(limits.ChannelRate, 1); r != nil {
		e.refuse(app)
		done(frame.OpenedTooFast)
		return
	}
	e.Quotas.Acquire(time.Now(), limits.Channels, app, func(v limits.Decision, s limits.Scope) {
		switch {
		case v == limits.Granted:
			done(frame.Accepted)
			return
		case v == limits.Undecided:
			done(frame.Busy)
		case s.Kind() == "account":
			done(frame.AccountChannels)
		default:
			done(frame.TooManyChannels)
		}
		e.refuse(app)
		if v == limits.Exhausted {
			e.Limiters.Refused(limits.Key{Scope: s, Name: limits.Channels})
		}
	})
}

// Settle implements host.Admission.
func (e *Enforcer) Settle(app string, open func()) { e.Quotas.Commit(limits.Channels, app, open) }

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
	g := e.Limiters.Of(app)
	return int(g.Single(limits.PresenceMembers)), int(g.Single(limits.ChannelMessageRate))
}

// Run reports to the leader, and follows the levels of limits, until ctx ends.
func (e *Enforcer) Run(ctx context.Context) {
	// Levels have their own goroutines, so that a burst of events does not delay the reports.
	var tasks sync.WaitGroup
	defer tasks.Wait()
	measure := wakeup.New()
	tasks.Go(func() { e.monthly.run(ctx) })
	tasks.Go(func() { e.levels.run(ctx, measure) })
	defer e.Quotas.Close()

	// Nodes report halfway between the leader's looks. At the instant of a look, it could miss one report and read another twice.
	untilReport := func() time.Duration { return tick.Until(time.Now().Add(reportInterval/2), reportInterval) }
	periodic := time.NewTimer(untilReport())
	defer periodic.Stop()
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	for demandsSent := (time.Time{}); ; {
		kind := urgentReport
		select {
		case <-e.urgent:
		case <-retry.C:
		case <-periodic.C:
			periodic.Reset(untilReport())
			if kind = periodicReport; time.Since(demandsSent) >= time.Second-reportInterval/2 {
				kind, demandsSent = reportWithRates, time.Now()
			}
		case <-ctx.Done():
			return
		}
		if e.Limiters.Any() || e.declares() || e.Quotas.Waiting() {
			e.report(ctx, kind)
			if kind == reportWithRates {
				measure.Raise()
			}
		}
		if e.Quotas.Waiting() {
			retry.Reset(reportRetry)
		}
	}
}

func (e *Enforcer) declares() bool { return len(e.policy.current().Entries) > 0 }

var _ host.Admission = (*Enforcer)(nil)
