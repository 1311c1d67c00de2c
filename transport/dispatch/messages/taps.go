// Package messages delivers the messages, presence changes and occupancy of channels to the targets of rules. It runs on the owner of each
// channel, reads from the channel's history, and stores its position with that history and its replicas.
package messages

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/cluster/clock"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
	"innkeeper/transport/pusher/webhook"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/telemetry/tracing"
)

// ChannelSource is the channels of a node as rules read them. Methods with a context end soon after it.
type ChannelSource interface {
	History(ctx context.Context, app, name string, q frame.History) (frame.HistoryResult, error)
	Query(ctx context.Context, app, name string) (frame.QueryResult, error)
	// Told notes how far a channel was told to all its rules. It never blocks.
	Told(part uint32, epoch uint64, app, name, serial string)
	// SentOnDisk is how far a channel was told to all its rules before this node's memory forgot it; "": unknown.
	SentOnDisk(app, name string) string
	// Counted notes which counts of a channel all its rules were told last. It never blocks.
	Counted(part uint32, epoch uint64, app, name string, counts frame.Counts)
}

// Config is what Taps need.
type Config struct {
	Source ChannelSource
	Dial   dispatch.DialFunc // as in events.Config
	Client *http.Client      // as in events.Config
	Site   func() string     // as in events.Config
	// Keeps says for how long a channel keeps messages; 0, or no function: longer than a message waits that is too large for its target.
	Keeps func(app, channel string) time.Duration
	// LeaseTTL as in events.Config: 4 s when zero.
	LeaseTTL time.Duration
	Debounce time.Duration // least time between two tellings of a channel's occupancy; 1 s when zero
	Rand     func() float64
	Logger   *slog.Logger
	Complain func(app, rule string, failure error) // as in events.Config
	Clock    *clock.Clock                          // as in events.Config
	Console  *console.Hub                          // as in events.Config
	Tracer   *tracing.Tracer                       // as in events.Config
}

const (
	tapTurns  = 50  // channels that one turn reads at most
	tapReads  = 100 // messages that one turn reads of a channel
	readAgain = 250 * time.Millisecond
)

// Taps serves the rules of channels that this node owns. It implements host.Observer; its methods may be called from any
// goroutine, and only Set and Close block.
type Taps struct {
	cfg   Config
	sinks dispatch.SinkConfig
	ctx   context.Context
	stop  context.CancelFunc

	counting sync.Mutex // above mu: what the source is told of counts comes in the order in which it was found

	mu          sync.Mutex // also guards the queues of all ruleWorkers
	ruleWorkers []*ruleWorker
}

// ruleWorker serves one rule.
type ruleWorker struct {
	taps     *Taps
	rule     dispatch.Rule
	sink     *dispatch.Sink
	attempts dispatch.AttemptLog
	what     channel.RuleSources
	since    int64         // see sinceOf
	wake     chan struct{} // nudge
	ctx      context.Context
	stop     context.CancelFunc
	done     chan struct{}
	tally    policy.Tally
	advised  atomic.Bool       // the log says what to change in the rule
	crowded  atomic.Bool       // the log says that channels were given up
	limp     bool              // guarded by Taps.mu
	room     policy.BatchLimit // bytes of a batched request; guarded by Taps.mu

	queue *tapQueue // guarded by Taps.mu; handed on when the rule changes
}

// New makes Taps that serve no rule yet.
func New(c Config) *Taps {
	c.LeaseTTL = cmp.Or(c.LeaseTTL, policy.DefaultLeaseTTL)
	c.Debounce = cmp.Or(c.Debounce, time.Second)
	if c.Rand == nil {
		c.Rand = rand.Float64
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	t := &Taps{cfg: c, sinks: dispatch.SinkConfig{Dial: c.Dial, Client: c.Client, Site: c.Site, Console: c.Console, Tracer: c.Tracer, Clock: c.Clock, Logger: c.Logger}}
	t.ctx, t.stop = context.WithCancel(context.Background())
	return t
}

var tapsOf = map[string]channel.RuleSources{
	dispatch.SourceChannelMessage:   channel.SourceHistory,
	dispatch.SourceChannelPresence:  channel.SourceHistory,
	dispatch.SourceChannelOccupancy: channel.SourceOccupancy,
}

// Set replaces the rules. One that stays, by app and id, goes on with what waits for it; one in which nothing has changed does
// not notice. It gives up the requests of the others and waits until they have ended. No two calls at the same time.
func (t *Taps) Set(rules []dispatch.Rule) error {
	t.mu.Lock()
	before := t.ruleWorkers
	t.mu.Unlock()
	var next, fresh []*ruleWorker
	byCursor, kept := make(map[string]*ruleWorker, len(before)), map[*ruleWorker]bool{}
	for _, k := range before {
		byCursor[k.rule.Cursor()] = k
	}
	for _, r := range rules {
		r = r.WithDefaults(dispatch.Defaults{Lanes: dispatch.DefaultLanes, Batch: dispatch.DefaultBatch})
		if err := r.Validate(); err != nil {
			return err
		}
		if k := byCursor[r.Cursor()]; k != nil && k.rule.Same(&r) {
			next, kept[k] = append(next, k), true
			continue
		}
		r.WarnOfSecrets(t.cfg.Logger)
		k := &ruleWorker{taps: t, rule: r, what: tapsOf[r.Source], since: sinceOf(&r, time.Now()), wake: make(chan struct{}, 1), done: make(chan struct{}), room: policy.NewBatchLimit(batchBytes)}
		k.tally.With(func(s *dispatch.RuleStatus) { s.Target = r.Destination() })
		var err error
		if k.sink, err = dispatch.OpenSink(&t.sinks, &k.rule, &k.attempts); err != nil {
			return err
		}
		rest := time.Duration(0)
		if k.what&channel.SourceOccupancy != 0 {
			rest = t.cfg.Debounce
		}
		k.queue = newTapQueue(r.Lanes, min(tapTurns, r.Batch), rest)
		if r.Timeout >= t.cfg.LeaseTTL {
			k.queue.slow = r.Timeout
		}
		k.ctx, k.stop = context.WithCancel(t.ctx)
		fresh = append(fresh, k)
	}
	gone := slices.DeleteFunc(slices.Clone(before), func(k *ruleWorker) bool { return kept[k] })
	t.mu.Lock()
	// At no time may a rule that changes look as if it owed nothing: the others would bring the owner's position past what it
	// does owe. So its queue serves on, while the requests of the old rule end and after.
	for _, was := range gone {
		i := slices.IndexFunc(fresh, func(k *ruleWorker) bool {
			return was.rule.Cursor() == k.rule.Cursor() && was.rule.Source == k.rule.Source
		})
		if i >= 0 {
			was.queue.lanes, was.queue.turns, was.queue.slow = fresh[i].queue.lanes, fresh[i].queue.turns, fresh[i].queue.slow
			fresh[i].queue = was.queue
			if was.rule.Since == fresh[i].rule.Since {
				fresh[i].since = was.since // Since may have been ahead of the clock then, and is past by now: see sinceOf
			}
		}
	}
	t.ruleWorkers = append(next, fresh...)
	t.mu.Unlock()
	for _, k := range gone {
		k.stop()
	}
	for _, k := range gone {
		<-k.done
	}
	t.mu.Lock()
	for _, k := range fresh {
		k.queue.pardon(time.Now())
	}
	t.mu.Unlock()
	for _, k := range fresh {
		go k.run()
	}
	return nil
}

// Wants says what is to be told of a channel.
func (t *Taps) Wants(app, name string) (what channel.RuleSources) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.ruleWorkers {
		if k.matches(app, name) {
			what |= k.what
		}
	}
	return what
}

func (k *ruleWorker) matches(app, name string) bool {
	if k.rule.Format == dispatch.Pusher && k.what == channel.SourceOccupancy && !k.rule.Pusher.Wants(webhook.SubscriptionCount, name) {
		return false
	}
	return k.rule.App == app && (k.rule.Channels == nil || k.rule.Channels.MatchString(name))
}

// News implements host.Observer.
func (t *Taps) News(n host.News) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.ruleWorkers {
		if what := k.what & n.What; what != 0 && k.matches(n.App, n.Name) {
			k.queue.news(&n, what)
			if n.Owed {
				k.queue.await(time.Now(), tapKey{n.App, n.Name})
			}
			for _, lost := range k.queue.thin() {
				t.forget(lost)
			}
			k.nudge()
		}
	}
}

// Over implements host.Observer.
func (t *Taps) Over(part uint32, epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.ruleWorkers {
		k.queue.end(part, epoch)
	}
}

// Close ends all requests and waits for them.
func (t *Taps) Close() {
	t.stop()
	t.mu.Lock()
	ruleWorkers := t.ruleWorkers
	t.ruleWorkers = nil
	t.mu.Unlock()
	for _, k := range ruleWorkers {
		<-k.done
	}
}

// Status is how the rules fare on this node.
func (t *Taps) Status() []dispatch.RuleStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []dispatch.RuleStatus
	for _, k := range t.ruleWorkers {
		s := k.tally.Copy()
		s.App, s.Rule, s.Format = k.rule.App, k.rule.ID, k.rule.Format
		s.Held, s.InFlight, s.InBackoff = len(k.queue.entries), k.queue.inFlight, k.queue.inBackoff()
		s.Failing = k.limp || len(k.queue.apart) > 0
		k.queue.hold.Report(&s)
		list = append(list, s)
	}
	return list
}

func (k *ruleWorker) nudge() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// run makes requests while there is something to tell, until the rule is gone. All it started has ended when it closes
// done.
func (k *ruleWorker) run() {
	var requests sync.WaitGroup
	defer func() {
		requests.Wait()
		k.sink.Close()
		close(k.done)
	}()
	timer := time.NewTimer(0)
	defer timer.Stop()
	linger := time.Time{} // batched requests wait a moment for company
	for {
		now := time.Now()
		k.taps.mu.Lock()
		var turns []tapTurn
		if !now.Before(linger) {
			turns = k.queue.next(now)
		}
		wake, lost := k.queue.wake(), k.queue.lost
		k.queue.lost = 0
		k.taps.mu.Unlock()
		k.mourn(lost)
		if turns != nil {
			linger = now.Add(max(k.rule.Linger, 0))
			requests.Go(func() { k.turn(turns) })
			continue
		}
		if now.Before(linger) {
			wake = linger // until then nothing begins, whatever is due
		}
		if wake.IsZero() {
			wake = now.Add(time.Hour)
		}
		timer.Reset(time.Until(wake))
		select {
		case <-k.wake:
		case <-timer.C:
		case <-k.ctx.Done():
			return
		}
	}
}

// news reads what there is to tell of a channel. d says how far it goes; it is not ok when it could not be read.
func (k *ruleWorker) news(turn *tapTurn, d *tapDone) (items []dispatch.Item) {
	ctx, cancel := context.WithTimeout(k.ctx, k.rule.Timeout)
	defer cancel()
	again := func(err error) {
		d.more = true // it is read again, a little later
		if k.ctx.Err() == nil && err != nil {
			k.taps.cfg.Logger.Debug("cannot read a channel for a rule", "app", turn.app, "channel", turn.channel, "rule", k.rule.ID, "err", err)
		}
		policy.Sleep(k.ctx, readAgain)
	}
	if turn.what&channel.SourceOccupancy != 0 {
		r, err := k.taps.cfg.Source.Query(ctx, turn.app, turn.channel)
		if err != nil || r.Refusal != frame.Accepted {
			again(err)
			return nil
		}
		d.ok, d.counts = true, r.Counts
		return []dispatch.Item{k.sink.Occupancy(turn.channel, k.taps.cfg.Clock.Now().UnixMilli(), r.Active, &r.Counts)}
	}
	of := frame.OnlyMessages
	if k.rule.Source == dispatch.SourceChannelPresence {
		of = frame.OnlyPresence
	}
	if refusal, err := k.start(ctx, turn); err != nil || refusal != frame.Accepted {
		again(err)
		return nil
	}
	q, old := frame.History{After: turn.cursor, Limit: tapReads, Of: of, Raw: true}, k.predates(turn.cursor)
	if old {
		q.StartMs = k.since
	}
	r, err := k.taps.cfg.Source.History(ctx, turn.app, turn.channel, q)
	if err != nil || r.Refusal != frame.Accepted {
		again(err)
		return nil
	}
	gap := !r.Complete && turn.cursor != ""
	if gap && old {
		first, err := k.taps.cfg.Source.History(ctx, turn.app, turn.channel, frame.History{StartMs: k.since, Limit: 1, Raw: true})
		if err != nil || first.Refusal != frame.Accepted {
			again(err)
			return nil
		}
		gap = k.missed(&first)
	}
	items = k.sink.Deliveries(r.Deliveries, turn.split)
	if gap && (!turn.bare || len(items) == 0) {
		it, left := k.sink.Gap(turn.channel, turn.cursor, ""), r.Serial
		if len(r.Deliveries) > 0 {
			left = r.Deliveries[0].Serial
		}
		it.Rename(it.ID + "-" + left) // a gap that has grown since it was accepted is another one
		items = slices.Insert(items, 0, it)
	}
	d.ok, d.more, d.partly = true, r.More, ""
	if r.More && len(r.Deliveries) > 0 {
		d.told = frame.SerialPosition(r.Deliveries[len(r.Deliveries)-1].Serial)
	} else if r.Serial != "" {
		d.told = frame.SerialPosition(r.Serial)
	}
	items = behind(items, turn.partly)
	k.replaceOversized(items, turn)
	return items
}

// progress notes how far a channel was told to one rule, and lets the owner know how far it was told to all of them.
func (t *Taps) progress(k *ruleWorker, d *tapDone) {
	if d.told == d.cursor || d.told == "" {
		return
	}
	t.mu.Lock()
	k.queue.advance(d.tapKey, d.told)
	least := t.least(d.tapKey, d.told)
	t.mu.Unlock()
	if least != "" {
		t.cfg.Source.Told(d.part, d.epoch, d.app, d.channel, least)
	}
}

// settle notes how a turn ended.
func (k *ruleWorker) settle(results []tapDone, failure error) {
	t := k.taps
	now := time.Now()
	t.counting.Lock()
	var counted []*tapDone
	t.mu.Lock()
	blamed := k.queue.done(now, results, failure, t.cfg.Rand())
	for i := range results {
		d := &results[i]
		t.forget(d.tapKey)
		if d.ok && k.what&channel.SourceOccupancy != 0 && t.counted(d.tapKey) {
			counted = append(counted, d)
		}
	}
	limped, tell := k.limp, false
	if blamed == nil {
		k.limp = failure != nil || limped && !anyAccepted(results)
	} else if !k.limp && !blamed.noted {
		blamed.noted, tell = true, true
	}
	limps := k.limp
	t.mu.Unlock()
	for _, d := range counted {
		t.cfg.Source.Counted(d.part, d.epoch, d.app, d.channel, d.counts)
	}
	t.counting.Unlock()
	if blamed == nil {
		k.report(now, limped, limps, failure)
	} else {
		k.tally.Failed(now, failure)
	}
	if tell {
		t.cfg.Logger.Warn("target rejects the events of one channel but accepts others; retrying until they expire",
			"app", k.rule.App, "rule", k.rule.ID, "channel", refusedOf(results), "err", failure)
	}
	k.nudge()
}

// counted says whether all rules were told the counts of a channel as they were when there were news of them last. mu is held.
func (t *Taps) counted(key tapKey) bool {
	for _, k := range t.ruleWorkers {
		if k.what&channel.SourceOccupancy != 0 && k.matches(key.app, key.channel) && !k.queue.idle(key) {
			return false
		}
	}
	return true
}

// least is how far a channel was told to all rules of its history; mu is held.
func (t *Taps) least(key tapKey, told string) string {
	for _, k := range t.ruleWorkers {
		if k.what&channel.SourceHistory == 0 || !k.matches(key.app, key.channel) {
			continue
		}
		if cursor, known := k.queue.told(key); known {
			told = min(told, cursor)
		}
	}
	return told
}

// forget drops a channel of which every rule was told all: the owner keeps the position. Until then each remembers its
// own, so that one target that is down does not have the others told again. mu is held.
func (t *Taps) forget(key tapKey) {
	for _, k := range t.ruleWorkers {
		if k.what&channel.SourceHistory != 0 && !k.queue.idle(key) {
			return
		}
	}
	for _, k := range t.ruleWorkers {
		if k.what&channel.SourceHistory != 0 {
			k.queue.forget(key)
		}
	}
}

// report tells operators when the target begins to fail and when it is well again.
func (k *ruleWorker) report(now time.Time, limped, limps bool, failure error) {
	log := k.taps.cfg.Logger
	switch {
	case failure != nil:
		k.tally.Failed(now, failure)
		if advise := policy.NeedsChange(failure) && !k.advised.Swap(true); advise || !limped {
			log.Warn("target does not accept message, presence or occupancy events; retrying until they expire", "app", k.rule.App, "rule", k.rule.ID, "err", failure)
		}
	case limped && !limps:
		k.advised.Store(false)
		k.crowded.Store(false)
		log.Info("target accepts message, presence and occupancy events again", "app", k.rule.App, "rule", k.rule.ID)
	}
	if c := k.taps.cfg.Complain; c != nil && limped != limps {
		c(k.rule.App, k.rule.ID, failure)
	}
}
