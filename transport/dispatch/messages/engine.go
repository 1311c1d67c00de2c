// Package messages delivers the messages, presence changes and occupancy of channels. It runs on the owner of each channel, reads from the
// channel's history, and stores its position with that history and its replicas. The documentation of package dispatch follows one message
// through it.
//
// [Engine] receives the host's notifications. A rule has a queue of channels, which is pure (queue.go, rejections.go and verdict.go), and
// a driver, which starts a job for each batch of channels (driver.go, job.go and read.go). The count store keeps what occupancy rules still have to
// deliver in the partition log (countstore.go, finals.go and marker.go). disabled.go follows the states of rules, and backlog.go has what
// only stored channels need. A message that fails becomes a dead letter in setaside.go or skip.go. hold.go keeps it on disk, and letters.go sends
// it again. members.go reports the loss of a presence set.
package messages

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/channel/serial"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/deadletter"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/internal/runner"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/telemetry/tracing"
)

// ChannelSource gives rules access to the channels of a node.
type ChannelSource interface {
	History(ctx context.Context, app, name string, q frame.History) (frame.HistoryResult, error)
	Query(ctx context.Context, app, name string) (frame.QueryResult, error)
	// Delivered stores the position up to which all rules have delivered a channel. It never blocks.
	Delivered(part uint32, epoch uint64, app, name, position string)
	// SentOnDisk returns that position for a channel that has left memory, or "" if it is unknown.
	SentOnDisk(app, name string) string
	// Counted stores the latest counts that all rules have delivered. It never blocks.
	Counted(part uint32, epoch uint64, app, name string, counts frame.Counts)
}

// Config holds the dependencies and settings of an Engine. Only Source is required.
type Config struct {
	Source ChannelSource
	// Backlog is optional. Without it, a new owner starts all rules at the position of the slowest one, and a full queue drops channels.
	Backlog Backlog
	// Keeps returns how long a channel retains messages. Zero means longer than a rejected message waits.
	Keeps    func(app, channel string) time.Duration
	Debounce time.Duration // least time between two deliveries of a channel's occupancy; 1 s when zero

	// CountStore is optional. Without it, undelivered counts exist only in memory, and slow requests are not recorded.
	CountStore *CountStoreConfig

	// Letters is optional, and needs CountStore. Without it, a stored message that its target rejects keeps waiting.
	Letters *deadletter.Store

	// See events.Config.
	LeaseTTL time.Duration
	Report   func(app, rule string, failure error)
	Rand     func() float64
	Dial     dispatch.DialFunc
	Client   *http.Client
	Site     func() string
	Clock    *clock.Clock
	Console  *console.Hub
	Tracer   *tracing.Tracer
	Logger   *slog.Logger
}

// Engine serves the rules of the channels that this node owns. It implements host.RuleNotifier. Its methods may be called from any
// goroutine, except that calls of Replace must not overlap. Only Skip and Close block.
type Engine struct {
	cfg        Config
	runtime    *runner.Runtime
	group      *runner.Group
	countStore *countStore   // may be nil
	letters    *letterKeeper // may be nil
	apps       sync.Map      // app ID → *app
	peaks      timePeaks
	visiting   chan struct{} // has an element during reportUndelivered
}

// New returns an Engine without rules.
func New(c Config) *Engine {
	c.LeaseTTL, c.Debounce = cmp.Or(c.LeaseTTL, health.DefaultLeaseTTL), cmp.Or(c.Debounce, time.Second)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Rand == nil {
		c.Rand = rand.Float64
	}
	var store tables.Log
	if c.CountStore != nil {
		store = c.CountStore.Log
	}
	e := &Engine{cfg: c, group: runner.NewGroup(), visiting: make(chan struct{}, 1), runtime: runner.New(runner.Config{
		Store: store, Report: c.Report, Defaults: dispatch.Defaults{Lanes: dispatch.DefaultLanes, Batch: dispatch.DefaultBatch},
		Sink: dispatch.SinkConfig{Dial: c.Dial, Client: c.Client, Site: c.Site, Console: c.Console, Tracer: c.Tracer, Clock: c.Clock, Logger: c.Logger},
	})}
	if c.CountStore != nil {
		e.countStore = &countStore{CountStoreConfig: c.CountStore, engine: e, active: map[string]bool{}}
	}
	if c.Letters != nil {
		e.letters = &letterKeeper{engine: e, active: map[string]wakeup.Signal{}}
	}
	return e
}

// Replace sets the rules of an app. A changed rule continues with its undelivered channels after its canceled requests have ended.
func (e *Engine) Replace(id string, rules []dispatch.Rule) error {
	_, workers, err := e.runtime.Replace(id, rules)
	found, _ := e.apps.LoadOrStore(id, &app{})
	a := found.(*app)
	a.mu.Lock()
	counted, started, kept := a.watchesCounts(), false, a.keeps
	next, hasForeign := make([]*rule, len(workers)), false
	for i, w := range workers {
		next[i] = a.rule(w.Rule.ID)
		if next[i] == nil || next[i].Worker != w {
			next[i] = e.start(a, w, next[i])
			started = started || next[i].source == channel.SourceOccupancy
		}
		latest := &rules[slices.IndexFunc(rules, func(r dispatch.Rule) bool { return r.ID == w.Rule.ID })]
		hasForeign = next[i].follow(latest, e.cfg.Clock.Now()) || hasForeign
	}
	next = append(next, a.keep(rules)...)
	released := a.releasedBy(next)
	a.rules = next
	mayHaveOrphans := kept && !a.keeps
	if started {
		a.finals.requeue()
	}
	if len(next) == 0 && !a.keeps {
		e.apps.Delete(id)
	}
	a.mu.Unlock()
	if hasForeign {
		e.visitBacklog(id, next)
	}
	e.letters.wakeIfAny(id)
	e.countStore.wakeForMembers(id)
	for _, name := range released {
		e.catchUp(id, a, name)
	}
	if counted || started || mayHaveOrphans || e.countStore.mayOweMarker(next) {
		e.countStore.wake(id)
	}
	if counted && started && e.countStore != nil { // for an app's first such rule, the channels report when their settings change
		e.countStore.Owner().RepeatCounts(id)
	}
	return err
}

// withApp calls f with the lock of an app, if it has rules.
func (e *Engine) withApp(id string, f func(*app)) {
	if found, ok := e.apps.Load(id); ok {
		a := found.(*app)
		a.mu.Lock()
		defer a.mu.Unlock()
		f(a)
	}
}

// Wants returns what the rules watch in a channel.
func (e *Engine) Wants(id, name string) (sources channel.RuleSources) {
	e.withApp(id, func(a *app) {
		var parts channel.RuleSources
		needsAll := false
		for _, r := range a.rules {
			if !r.watches(r.source, name) {
				continue
			}
			sources |= r.source
			switch {
			case r.Rule.Source == dispatch.SourceChannelPresence:
				parts |= channel.SourcePresenceOnly
			case deliversClientEvents(&r.Rule):
				parts |= channel.SourceClientsOnly
			case r.source == channel.SourceHistory:
				needsAll = true
			}
		}
		if !needsAll {
			sources |= parts
		}
	})
	return sources
}

// ReadsHistory reports whether an app has a message or presence rule.
func (e *Engine) ReadsHistory(id string) (found bool) {
	e.withApp(id, func(a *app) {
		found = slices.ContainsFunc(a.rules, func(r *rule) bool { return r.source == channel.SourceHistory })
	})
	return found
}

// Changed implements host.RuleNotifier.
func (e *Engine) Changed(c host.Change) {
	e.withApp(c.App, func(a *app) { a.changed(&c) })
}

// Closing implements host.RuleNotifier.
func (e *Engine) Closing(c host.Change) {
	if e.countStore != nil {
		e.withApp(c.App, func(a *app) { a.finals.await(time.Now(), c) })
		e.countStore.wake(c.App)
	}
}

// TermEnded implements host.RuleNotifier.
func (e *Engine) TermEnded(part uint32, epoch uint64) {
	for id := range e.apps.Range {
		e.withApp(id.(string), func(a *app) {
			for _, r := range a.rules {
				if r.queue.endTerm(part, epoch) {
					r.Wake() // to release the memory that is charged for the queue
				}
			}
		})
	}
}

// Retry ends the backoffs and pauses of a rule on this node. It reports whether the rule exists.
func (e *Engine) Retry(id, ruleID string) (found bool) {
	e.withApp(id, func(a *app) {
		if r := a.enabledRule(ruleID); r != nil {
			r.queue.resetBackoff(time.Now())
			r.Wake()
			found = true
		}
	})
	return found
}

// Status describes all rules on this node that are Running.
func (e *Engine) Status() []dispatch.RuleStatus { return e.Select(dispatch.Selection{All: true}) }

// Select is Status for some rules.
func (e *Engine) Select(sel dispatch.Selection) []dispatch.RuleStatus {
	return e.runtime.Select(sel, func(w *runner.Worker) (status dispatch.RuleStatus, found bool) {
		e.withApp(w.Rule.App, func(a *app) {
			if r := a.rule(w.Rule.ID); r != nil && r.state == dispatch.Running {
				status, found = r.Status(r.queue.progress(time.Now())), true
				status.DeadLetters, status.Blocked = r.letters, r.queue.blocked()
			}
		})
		return status, found
	})
}

// Memory returns the bytes that are charged to each app.
func (e *Engine) Memory() map[string]int64 { return e.runtime.Memory() }

// Close cancels all requests and waits for them.
func (e *Engine) Close() { e.group.Close() }

// app holds the rules of one app. A channel's cursor is the position of the slowest one.
type app struct {
	counting sync.Mutex // taken before mu; it keeps the calls of ChannelSource.Counted in order
	holding  sync.Mutex // taken before mu; see storableCursor
	mu       sync.Mutex // guards the rules and their queues; the host calls in with its own locks held
	rules    []*rule
	finals   finals
	keeps    bool              // see Engine.keeps
	keptIDs  []string          // of the rules that cause keeps
	held     map[string]string // the channels whose stored cursors a dead letter holds back, with those cursors
	// spilledTo is the latest publish of the channels that have spilled. With an earlier cursor, a rule may be ahead without having an entry.
	spilledTo channel.Stamp
}

// changed queues a channel for the rules that watch it, and reports whether there are any.
func (a *app) changed(c *host.Change) (watched bool) {
	if c.Stored && !a.spilledTo.IsZero() && c.Delivered < a.spilledTo.Position() {
		c.RulesMayBeAhead = true
	}
	// If all rules have delivered the change, their jobs only advance the cursor.
	needed := c.Ahead != nil && slices.ContainsFunc(a.rules, func(r *rule) bool { return r.watches(c.What, c.Name) && !r.hasDelivered(c) })
	var removed []string
	for _, r := range a.rules {
		if !r.watches(c.What, c.Name) {
			continue
		}
		watched = true
		if needed && r.hasDelivered(c) {
			r.queue.remember(c, c.Ahead.Of(r.key).Position())
			continue
		}
		removed = append(removed, r.queue.add(time.Now(), c)...)
		a.spilledTo = serial.Max(a.spilledTo, r.queue.spilledTo)
		r.Wake()
	}
	for _, name := range removed {
		a.forget(name)
	}
	return watched
}

func (a *app) watchesCounts() bool {
	return slices.ContainsFunc(a.rules, func(r *rule) bool { return r.source == channel.SourceOccupancy })
}

func (a *app) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

func (a *app) rule(id string) *rule {
	if i := slices.IndexFunc(a.rules, func(r *rule) bool { return r.Rule.ID == id }); i >= 0 {
		return a.rules[i]
	}
	return nil
}

// delivered reports whether all rules of a source are up to date with a channel.
func (a *app) delivered(source channel.RuleSources, name string) bool {
	return !slices.ContainsFunc(a.rules, func(r *rule) bool { return r.source == source && !r.queue.upToDate(name) })
}

// position returns how far all rules have delivered a channel's history, given that one has reached a position. It is "" if that is unknown.
func (a *app) position(name, reached string) string {
	for _, r := range a.rules {
		e := r.queue.entries[name]
		switch {
		case e == nil && r.queue.spills == 0, !r.watches(channel.SourceHistory, name):
		case e == nil: // the channel may have spilled, and only its cursor keeps its messages for this rule
			return ""
		default:
			reached = min(reached, e.cursor)
		}
	}
	return reached
}

// forget drops a channel that all rules have delivered, because the host then has their position. Until then, each rule remembers its own,
// so that one failing target causes no duplicates for the others. The same applies while a dead letter holds back the host's position.
func (a *app) forget(name string) {
	if !a.delivered(channel.SourceHistory, name) || a.held[name] != "" {
		return
	}
	for _, r := range a.rules {
		if r.source == channel.SourceHistory {
			r.queue.remove(name)
		}
	}
}
