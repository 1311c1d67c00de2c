package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// concurrentCorrections is how many channels are corrected at a time.
	concurrentCorrections = 16
	// maxCauses is how many finished comparisons the store remembers for each rule, and maxRuns how many the process does in total.
	maxCauses = 4
	maxRuns   = 10_000
	// postponement is how long events are handled without a comparison after the cluster has refused the key.
	postponement = 10 * time.Second
	// owed is stored among the finished causes while the comparison for a gap is postponed.
	owed = "owed"
)

var logGapID = regexp.MustCompile(`^([0-9A-Za-z]{1,8})-gap-\d+-\d+$`)

// reconciler corrects a receiver from GET /occupied. After a gap marker, it compares all channels. On a new timeline, it compares only those
// whose last event the cluster has lost, so an ordinary restart changes nothing.
type reconciler struct {
	receiver *receiver
	store    PositionScanner
	nodes    lister // each comparison has a copy

	mu   sync.Mutex
	runs map[[3]string]*comparison // in progress or successful, by app, rule and cause
}

func newReconciler(rc *receiver) (*reconciler, error) {
	store, ok := rc.Positions.(PositionScanner)
	if !ok {
		return nil, errors.New("a receiver with a Key must list its positions; implement PositionScanner, or remove the key")
	}
	urls, err := baseURLs(rc.URLs)
	if err != nil {
		return nil, err
	}
	client, err := newClient(rc.Key, rc.HTTPClient)
	return &reconciler{receiver: rc, store: store, nodes: lister{client: client, urls: urls}, runs: map[[3]string]*comparison{}}, err
}

// before makes the corrections that must precede an event. They continue after ctx has ended, and the retry of the request waits for them.
// With dropFloor, the floor of the event's channel may be from a lost history, and must not suppress the event.
func (r *reconciler) before(ctx context.Context, e Event) (dropFloor bool, err error) {
	timeline := positionOf(e.ID).origin
	cause := timeline
	if gap := logGapID.FindStringSubmatch(e.ID); gap != nil {
		timeline, cause = gap[1], e.ID
	} else if !isStateEvent(e) {
		return false, nil
	}
	name := [3]string{e.App, e.Rule, cause}
	r.mu.Lock()
	c, started := r.runs[name]
	started = started && (c.repeatAt.IsZero() || time.Now().Before(c.repeatAt))
	if !started {
		if len(r.runs) >= maxRuns {
			clear(r.runs)
		}
		c = &comparison{reconciler: r, lister: r.nodes, app: e.App, rule: e.Rule, scope: scopeOf(e), everything: !isStateEvent(e), done: make(chan struct{})}
		r.runs[name] = c
	}
	r.mu.Unlock()
	if !started {
		defer r.finish(name, c)
		c.err = errors.New("the store has panicked")
		c.err = c.once(context.WithoutCancel(ctx), timeline, cause)
		return c.dropFloor, c.err
	}
	select {
	case <-c.done:
		return c.dropFloor, c.err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

func (r *reconciler) finish(name [3]string, c *comparison) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.err != nil {
		delete(r.runs, name)
	}
	close(c.done)
}

// comparison is one run of a reconciler.
type comparison struct {
	*reconciler
	lister
	app, rule, scope string
	everything       bool

	done chan struct{}
	err  error // set before done is closed

	// Only a postponed comparison sets these.
	dropFloor bool
	repeatAt  time.Time // guarded by mu
}

// once does nothing if the store says that any process has finished a comparison with this cause.
func (c *comparison) once(ctx context.Context, timeline, cause string) error {
	if !strings.HasPrefix(c.client.keyName, c.app+".") {
		return fmt.Errorf("the key %s does not belong to the app %s, which has sent the request; use a key of that app", c.client.keyName, c.app)
	}
	finished, err := c.record(ctx, "")
	isGap, isOwed := c.everything, slices.Contains(finished, owed)
	if err != nil || slices.Contains(finished, cause) && !isOwed {
		return err
	}
	c.everything = isGap || isOwed
	// The scan precedes the listing, so the listing knows the timeline of every scanned event that has survived.
	suspects, err := c.scan(ctx, timeline)
	if err == nil && (c.everything || len(suspects) > 0) {
		err = c.compare(ctx, suspects)
	}
	if _, refused := errors.AsType[*refusedKeyError](err); refused {
		c.receiver.Logger.Warn("innkeeper events are handled without corrections", "app", c.app, "rule", c.rule, "err", err)
		c.postpone()
		if isGap {
			return c.owe(ctx)
		}
		return nil
	}
	if err == nil {
		_, err = c.record(ctx, cause)
	}
	return err
}

// postpone lets events pass until the comparison is repeated.
func (c *comparison) postpone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.repeatAt, c.dropFloor = time.Now().Add(postponement), true // the timeline may be that of a restore
}

// owe makes a later event of the rule compare all channels, because the gap will not be delivered again.
func (c *comparison) owe(ctx context.Context) error {
	_, err := c.record(ctx, owed)
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.runs, func(_ [3]string, other *comparison) bool { return other.scope == c.scope })
	return err
}

// record adds a cause to the rule's finished ones, unless it is empty, and returns them.
func (c *comparison) record(ctx context.Context, added string) (causes []string, err error) {
	settlesDebt := added != "" && c.everything
	err = c.receiver.update(ctx, "reconciled-"+c.scope, func(_ context.Context, stored string) (string, error) {
		kept := slices.DeleteFunc(strings.Fields(stored), func(cause string) bool { return cause == added || cause == owed && settlesDebt })
		causes = slices.Concat(strings.Fields(added), kept)
		return strings.Join(causes[:min(len(causes), maxCauses)], " "), nil
	})
	return causes, err
}

// suspect is a channel whose stored state may be wrong.
type suspect struct {
	scanned channelState // before the listing began
	listed  occupancy
}

func (c *comparison) scan(ctx context.Context, timeline string) (map[string]suspect, error) {
	first, err := c.readPageFromAny(ctx, url.Values{"rule": {c.rule}, "limit": {"1"}})
	if err != nil {
		return nil, markRefusal(err)
	}
	log, suspects := historyOf(first), map[string]suspect{}
	if _, known := log.ends[timeline]; !known {
		return nil, fmt.Errorf("the cluster at %s does not know the timeline %s of the request; set URLs to the cluster that sends the webhooks", c.urls[c.node], timeline)
	}
	return suspects, c.store.Scan(ctx, func(key, position string) {
		// A state without a scope may belong to any rule. It is corrected only if its key is that of a listed channel.
		if s := parseState(position); (s.scope == c.scope || s.scope == "" && s.latest().origin != "@") && (log.lacks(s) || c.everything && s.occupied()) {
			suspects[key] = suspect{scanned: s}
		}
	})
}

// compare corrects as many channels as it can, and returns the first error.
func (c *comparison) compare(ctx context.Context, suspects map[string]suspect) error {
	listing, err := c.readAll(ctx, url.Values{"rule": {c.rule}})
	if err != nil {
		return markRefusal(err)
	}
	for _, o := range listing.Channels {
		key := positionKey(Event{App: c.app, Rule: c.rule, Channel: o.Channel})
		if s, scanned := suspects[key]; scanned || c.everything {
			suspects[key] = suspect{s.scanned, o}
		}
	}
	var calls sync.WaitGroup
	var failed sync.Once
	log, slots := historyOf(listing), make(chan struct{}, concurrentCorrections)
	for key, s := range suspects {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			if failure := c.correct(ctx, key, s, log); failure != nil {
				failed.Do(func() { err = failure })
			}
		})
	}
	calls.Wait()
	return err
}

// correct makes one update of the store for each step, so a failure repeats no earlier call of the handler.
func (c *comparison) correct(ctx context.Context, key string, s suspect, log history) (err error) {
	defer func() { // net/http does not protect this goroutine
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the handler has panicked: %v", cause)
		}
	}()
	wrong := func(state channelState) bool { return (c.everything || log.lacks(state)) && log.contradicts(state, s) }
	for state := s.scanned; err == nil && wrong(state); {
		err = c.receiver.update(ctx, key, func(ctx context.Context, stored string) (string, error) {
			state = parseState(stored)
			if !wrong(state) {
				return stored, nil
			}
			var e Event
			state, e = log.step(state, s.listed, time.Now())
			state.scope = c.scope
			if e.Type == "" {
				return state.String(), nil
			}
			e.ID, e.App, e.Rule, e.Reconciled = fmt.Sprintf("%s-%s-%s", log.id, e.Type, key[:16]), c.app, c.rule, true
			e.Raw, _ = json.Marshal(e) // strings and numbers always encode
			return state.String(), c.receiver.handler(ctx, e)
		})
	}
	return err
}

// history describes the event log as of a listing.
type history struct {
	seq  uint64
	id   string            // that an event with this seq would have
	ends map[string]uint64 // the last seq of each timeline
}

func historyOf(p page) history {
	h := history{seq: p.AsOf, id: fmt.Sprintf("%s-%d", p.Timeline, p.AsOf), ends: map[string]uint64{p.Timeline: math.MaxUint64}}
	for _, t := range p.Ended {
		h.ends[t.ID] = t.Last
	}
	return h
}

// lacks reports whether the last event of a channel is not part of the history.
func (h history) lacks(s channelState) bool {
	latest := s.latest()
	end, known := h.ends[latest.origin]
	return latest.origin != "" && (!known || latest.major > end)
}

// contradicts reports whether a state needs a correction. One that is newer than the listing does not.
func (h history) contradicts(state channelState, s suspect) bool {
	switch {
	case state.scope == "" && s.listed.Seq == 0:
		return false
	case h.lacks(state):
		return state.latest() == s.scanned.latest()
	}
	return state.latest().major < h.seq && state.occupancy != s.listed
}

// step returns the next state on the way to the listed one, and the event that leads there if there is one.
func (h history) step(state channelState, listed occupancy, now time.Time) (next channelState, e Event) {
	next = channelState{ids: state.withLatest(h.id), floor: h.seq, occupancy: listed}
	if known := state.occupancy; state.occupied() && known != listed {
		if listed.Seq != 0 { // another step follows
			next = channelState{ids: state.ids, floor: state.floor}
		}
		return next, Event{Type: "vacated", Channel: known.Channel, Seq: h.seq, Ends: known.Seq, TimeMs: now.UnixMilli()}
	}
	if state.occupancy == listed || !h.lacks(state) && state.latest().major == listed.Seq {
		return next, Event{}
	}
	return next, Event{Type: "occupied", Channel: listed.Channel, Seq: listed.Seq, TimeMs: listed.SinceMs}
}
