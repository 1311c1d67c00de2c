package events

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/clock"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/telemetry/tracing"
)

// What the zero value of a setting means.
const (
	defaultWindow      = 8192
	defaultLinger      = 5 * time.Millisecond
	defaultCommitEvery = 100 * time.Millisecond
	defaultCommitAfter = 1000
)

// Config is what a Dispatcher needs and what can be tuned.
type Config struct {
	Log    dispatch.EventLog
	Parked ParkedStore     // nil: parked events are not stored, so they hold back their rule's cursor
	Rules  []dispatch.Rule // that there are from the beginning; Put and Remove change them
	// Settled returns when all rules were Put here that were made anywhere before the call; before, no cursor is taken for one
	// that nobody needs. nil: Rules and Put are all there is.
	Settled func(ctx context.Context) error
	// Unserved reports whether a cursor is that of a rule which exists but cannot be served by this node. Such a cursor stays:
	// another node, or a later version, continues there. May be nil.
	Unserved func(cursor string) bool
	// Dial opens the connections to sinks; nil is TCP of the machine. Proxy settings of the
	// environment are not used.
	Dial dispatch.DialFunc
	// Client, when set, sends the HTTP requests instead of clients of the dispatcher's own; its
	// timeout and its redirect policy are not used, Dial and the rules' TLS settings not
	// either, and its idle connections are closed when a term ends.
	Client *http.Client
	// Counts gives a channel's occupancy, for formats that tell it; nil: they tell none. Site is the name of this cluster
	// there.
	Counts func(ctx context.Context, app, channel string) (frame.Counts, error)
	Site   func() string
	// Occupied returns the occupied channels of an app in a slice that the caller may modify; see target.Config. May be nil.
	Occupied func(ctx context.Context, app string) (target.Snapshot, error)
	// Complain is told when a rule's sink begins to fail, and with nil when it is well again. It must not block. May be nil.
	Complain func(app, rule string, failure error)
	// LeaseTTL is how long a node may act without hearing from the cluster: 4 s when zero. A target whose timeout is as long or
	// longer is slow: see overlap.
	LeaseTTL time.Duration
	// Holds says whether this node holds its lease, by the clock: a node that was suspended must not begin a request before it learns
	// that it was replaced. nil: it does.
	Holds func() bool

	// Tracer traces requests with events that are traced; nil: none.
	Tracer *tracing.Tracer
	// Console receives the attempts; it may be nil.
	Console *console.Hub
	// Clock dates signatures, which targets reject if they are not current; nil: the local clock.
	Clock *clock.Clock

	// For rules that do not say otherwise.
	Lanes  int           // requests in flight per rule at most; 8 when zero
	Batch  int           // events per request at most; 100 when zero
	Linger time.Duration // how long the first event of a batch waits for more; 5 ms when zero, none when negative

	Window      int           // events that a rule has read and not finished, at most; 8,192 when zero
	CommitEvery time.Duration // least time between commits of a cursor; 100 ms when zero
	CommitAfter int           // events after which a cursor is committed sooner; 1,000 when zero

	Rand   func() float64 // jitter in [0, 1); math/rand/v2 when nil. Called from several goroutines
	Logger *slog.Logger   // nil discards
}

// withDefaults fills what was left out.
func (c Config) withDefaults() Config {
	c.LeaseTTL = cmp.Or(c.LeaseTTL, policy.DefaultLeaseTTL)
	c.Lanes = cmp.Or(c.Lanes, dispatch.DefaultLanes)
	c.Batch = cmp.Or(c.Batch, dispatch.DefaultBatch)
	c.Window = cmp.Or(c.Window, defaultWindow)
	c.Linger = cmp.Or(c.Linger, defaultLinger)
	c.CommitEvery = cmp.Or(c.CommitEvery, defaultCommitEvery)
	c.CommitAfter = cmp.Or(c.CommitAfter, defaultCommitAfter)
	if c.Rand == nil {
		c.Rand = rand.Float64
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// validate says what is wrong with the settings.
func (c *Config) validate() error {
	if c.Log == nil {
		return fmt.Errorf("dispatch: no event log")
	}
	for _, n := range []struct {
		name  string
		value int
	}{{"lanes", c.Lanes}, {"batch", c.Batch}, {"window", c.Window}, {"commit after", c.CommitAfter}} {
		if n.value < 1 {
			return fmt.Errorf("dispatch: %s %d is out of range (1 or more)", n.name, n.value)
		}
	}
	if c.CommitEvery < 0 || c.LeaseTTL < 0 {
		return fmt.Errorf("dispatch: negative duration")
	}
	return nil
}

// Dispatcher sends events while its node leads. Its methods may be called from any goroutine.
type Dispatcher struct {
	// Static after construction.
	config  Config
	memory  appMemory
	unswept atomic.Bool // a rule was added since the last sweep

	// Guarded by mu, which is never held while waiting.
	mu          sync.Mutex
	rules       map[string]*sender   // by cursor
	memberRules map[*sender]struct{} // those with the source channel.members
	added       int
	term        *term // the current one; nil while the node does not lead
	ended       chan struct{}
	closed      bool
}

// term is one span of leadership.
type term struct {
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{} // closed when all goroutines have ended
	started chan struct{} // closed when begun is set

	// Guarded by Dispatcher.mu.
	begun     bool // the term before has ended
	running   map[*sender]*running
	suspended map[string][]*sender // by app: those that have no goroutine; see idle.go
	all       sync.WaitGroup
}

// New checks the rules and returns a dispatcher that does nothing until the node leads.
func New(c Config) (*Dispatcher, error) {
	c = c.withDefaults()
	if err := c.validate(); err != nil {
		return nil, err
	}
	d := &Dispatcher{config: c, ended: make(chan struct{}), rules: map[string]*sender{}, memberRules: map[*sender]struct{}{}}
	d.memory.apps = map[string]usage{}
	close(d.ended)
	for _, r := range c.Rules {
		s, err := d.open(d.withDefaults(r))
		if err != nil {
			return nil, err
		}
		if d.rules[s.rule.Cursor()] != nil {
			return nil, fmt.Errorf("dispatch: two rules have the cursor %q (APP/RULE)", s.rule.Cursor())
		}
		s.rule.WarnOfSecrets(c.Logger)
		d.add(s)
	}
	return d, nil
}

func (d *Dispatcher) withDefaults(r dispatch.Rule) dispatch.Rule {
	return r.WithDefaults(dispatch.Defaults{Lanes: d.config.Lanes, Batch: d.config.Batch, Linger: d.config.Linger})
}

// open makes the sender of a rule that has its defaults.
func (d *Dispatcher) open(r dispatch.Rule) (*sender, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	s, err := newSender(&d.config, &d.memory, r)
	if err == nil {
		s.tally.With(func(status *dispatch.RuleStatus) { status.Target = r.Destination() })
	}
	return s, err
}

// Put adds a rule, or takes it in the place of the one with its app and id, which ends first. It does nothing if that one comes
// to the same requests. It does not wait.
func (d *Dispatcher) Put(r dispatch.Rule) error {
	r = d.withDefaults(r)
	if old := d.sender(r.App, r.ID); old != nil && old.rule.Same(&r) {
		return nil
	}
	s, err := d.open(r)
	if err != nil {
		return err
	}
	s.rule.WarnOfSecrets(d.config.Logger)
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.end(d.rules[r.Cursor()])
	d.add(s)
	if d.term != nil && d.term.begun {
		d.start(d.term, s, before, false)
	}
	return nil
}

// add registers a sender. d.mu is held.
func (d *Dispatcher) add(s *sender) {
	d.added++
	s.order, d.rules[s.rule.Cursor()] = d.added, s
	if s.rule.Source == dispatch.SourceChannelMembers {
		d.memberRules[s] = struct{}{}
	}
	d.unswept.Store(true)
}

// Remove takes a rule away, and its cursor with it. It does not wait.
func (d *Dispatcher) Remove(app, id string) {
	name := (&dispatch.Rule{App: app, ID: id}).Cursor()
	d.mu.Lock()
	defer d.mu.Unlock()
	ended := d.end(d.rules[name])
	if t := d.term; t != nil && t.begun {
		t.all.Go(func() {
			if ended != nil {
				<-ended // it may still be creating its cursor
			}
			if d.settle(t.ctx) {
				d.dropUnused(t.ctx, name)
			}
		})
	}
}

// end unregisters and ends a sender, which may be nil. It says when that will have ended, nil if it does not run. d.mu is held.
func (d *Dispatcher) end(s *sender) chan struct{} {
	if s == nil {
		return nil
	}
	delete(d.rules, s.rule.Cursor())
	delete(d.memberRules, s)
	if d.term == nil {
		return nil
	}
	r, ok := d.term.running[s]
	if !ok {
		return nil
	}
	delete(d.term.running, s)
	if r.cancel != nil {
		r.cancel()
	} else {
		d.term.unlist(s)
	}
	return r.done
}

// start adds a sender to a term; before, if it is not nil, has to end first. For current, see begin. d.mu is held.
func (d *Dispatcher) start(t *term, s *sender, before chan struct{}, current bool) {
	r := &running{next: s.anew(), done: before}
	r.next.flying = true // of another node, or of the rule before it was changed
	r.next.current = current
	t.running[s] = r
	d.launch(t, s, r)
}

// Lead says whether this node leads. It never blocks: a term ends in the background, soon, and the next one begins only
// when it has.
func (d *Dispatcher) Lead(leads bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || leads == (d.term != nil) {
		return
	}
	if !leads {
		d.term.cancel()
		d.term = nil
		return
	}
	t := &term{done: make(chan struct{}), started: make(chan struct{}), running: map[*sender]*running{}, suspended: map[string][]*sender{}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	before := d.ended
	d.term, d.ended = t, t.done
	go d.run(t, before)
}

// Wants returns what a rule wants of the log; ok is false if there is no such rule.
func (d *Dispatcher) Wants(app, id string) (want func(*dispatch.Event) bool, ok bool) {
	if s := d.sender(app, id); s != nil {
		return s.rule.Matches, true
	}
	return nil, false
}

// sender is the one of a rule, nil if there is none.
func (d *Dispatcher) sender(app, id string) *sender {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.rules[(&dispatch.Rule{App: app, ID: id}).Cursor()]; s != nil && s.rule.App == app {
		return s
	}
	return nil
}

// senders returns all senders, in the order in which they were added.
func (d *Dispatcher) senders() []*sender {
	d.mu.Lock()
	list := slices.Collect(maps.Values(d.rules))
	d.mu.Unlock()
	slices.SortFunc(list, func(a, b *sender) int { return cmp.Compare(a.order, b.order) })
	return list
}

// Close ends the current term and waits until no goroutine is left. Lead does nothing afterwards.
func (d *Dispatcher) Close() {
	d.mu.Lock()
	d.closed = true
	if d.term != nil {
		d.term.cancel()
		d.term = nil
	}
	ended := d.ended
	d.mu.Unlock()
	<-ended
}

// run is one term. It starts the rules, and the goroutines that resume idle rules, drop old cursors and advance idle ones.
func (d *Dispatcher) run(t *term, before <-chan struct{}) {
	defer close(t.done)
	defer t.cancel()
	<-before
	current := d.catchUp(t.ctx)
	_, last, _ := d.config.Log.Read(dispatch.AllApps, 0, 0)
	d.mu.Lock()
	if d.term == t {
		t.begun = true
		close(t.started)
		for _, s := range d.rules {
			d.start(t, s, nil, current)
		}
		t.all.Go(func() { d.watch(t, last) })
		t.all.Go(func() { d.dropOld(t.ctx) })
		t.all.Go(func() { d.sweep(t) })
	}
	d.mu.Unlock()
	<-t.ctx.Done()
	t.all.Wait()
}

// catchUp reports whether this node has applied all cursors of earlier leaders. The log confirms one cursor, which proves that for all
// of them, and saves an entry for each rule.
func (d *Dispatcher) catchUp(ctx context.Context) bool {
	for _, s := range d.senders() {
		if _, exists := d.config.Log.Cursor(s.rule.Cursor()); exists && ctx.Err() == nil {
			return insist(ctx, &d.config, "ensure cursor", func(ctx context.Context) error {
				_, err := d.config.Log.EnsureCursor(ctx, s.rule.Cursor())
				return err
			}) == nil
		}
	}
	return false
}

// dropOld drops the cursors of rules that are not there any more: a cursor keeps the log from forgetting events.
func (d *Dispatcher) dropOld(ctx context.Context) {
	if !d.settle(ctx) {
		return
	}
	for name := range d.config.Log.Cursors() {
		d.dropUnused(ctx, name)
	}
	if d.config.Parked != nil {
		rows, _ := d.config.Parked.Rows(ParkedTable)
		for _, row := range rows {
			d.dropOrphanedRow(ctx, row.Key)
		}
	}
}

// settle waits until all existing rules were Put. It returns false if ctx ends first.
func (d *Dispatcher) settle(ctx context.Context) bool {
	return d.config.Settled == nil || insist(ctx, &d.config, "know all rules", d.config.Settled) == nil
}

// dropUnused drops a cursor and its parked events, unless a rule has that cursor.
func (d *Dispatcher) dropUnused(ctx context.Context, name string) {
	if ctx.Err() != nil || d.serves(name) {
		return
	}
	dropped := false
	insist(ctx, &d.config, "drop cursor", func(ctx context.Context) (err error) {
		// Asked before each attempt: the rule may come back meanwhile.
		if _, exists := d.config.Log.Cursor(name); !exists || d.serves(name) || d.config.Unserved != nil && d.config.Unserved(name) {
			return nil
		}
		err = d.config.Log.DropCursor(ctx, name)
		dropped = err == nil
		return err
	})
	if dropped {
		d.config.Logger.Info("dropped the cursor of a removed rule", "cursor", name)
	}
	d.dropOrphanedRow(ctx, name)
}

// serves says whether there is a rule with that cursor.
func (d *Dispatcher) serves(cursor string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rules[cursor] != nil
}

// insist calls fn until it succeeds or ctx ends.
func insist(ctx context.Context, c *Config, what string, fn func(context.Context) error) error {
	for failures := 1; ; failures++ {
		err := bounded(ctx, fn)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c.Logger.Warn("the partition log did not respond; retrying", "op", what, "err", err)
		if !policy.Sleep(ctx, policy.Backoff(failures, c.Rand())) {
			return ctx.Err()
		}
	}
}

// logTimeout bounds one operation on the log: a future of a log that is shutting down may never end by itself.
const logTimeout = 10 * time.Second

func bounded(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	return fn(ctx)
}

// limitsOf returns the limits of a rule's pump.
func limitsOf(r *dispatch.Rule, c *Config) limits {
	return limits{
		lanes: r.Lanes, batch: r.Batch, window: c.Window, linger: max(r.Linger, 0),
		commitEvery: c.CommitEvery, commitAfter: uint64(c.CommitAfter), reach: dispatch.Reach,
	}
}

func (c *Config) sink() *dispatch.SinkConfig {
	return &dispatch.SinkConfig{Dial: c.Dial, Client: c.Client, Site: c.Site, Counts: c.Counts, Occupied: c.Occupied, Console: c.Console, Tracer: c.Tracer, Clock: c.Clock, Logger: c.Logger}
}
