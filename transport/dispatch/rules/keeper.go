package rules

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/google/btree"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/events"
	"innkeeper/transport/dispatch/messages"
)

// Engine serves the rules of some sources. Calls do not overlap.
type Engine interface {
	// Replace sets all rules of an app. The engine may delete the progress of the others, once Node.Settled has returned.
	Replace(app string, rules []dispatch.Rule) error
}

// Node is what a Keeper needs of its node.
type Node interface {
	// App returns an app as the configuration in effect defines it.
	App(id string) App
	// RememberedApp returns an app as it would be with earlier App.EventSettings.
	RememberedApp(id string, settings json.RawMessage) App
	// Undelivered reports whether events wait for some event rules of an app, or the app still has channels. It never waits for the log.
	Undelivered(app string, rules []dispatch.Rule) bool
	// FileCommittedMs returns Facts.FileCommittedMs.
	FileCommittedMs() int64
	// Settled returns when the Keeper has received all changes that were committed on any node before the call.
	Settled(context.Context) error
	// Reconfigure tells the channels of some apps that their rules have changed without a call of Update.
	Reconfigure(apps []string)
}

// Log is the part of the partition log that a Keeper uses.
type Log interface {
	tables.Log
	LastSeq() uint64
}

// Config holds the dependencies of a Keeper.
type Config struct {
	Node     Node
	Log      Log
	EventLog dispatch.EventLog
	// Events, Messages and Hooks are the engines.
	Events, Messages, Hooks Engine
	Lifecycle               *Lifecycle
	// Dir is the data directory. Without one, nothing is stored locally.
	Dir    string
	Clock  *clock.Clock
	Logger *slog.Logger
	// SetBack, FloorMs and AheadUntilMs supply the Facts with these names. They are optional.
	SetBack      *SetBack
	FloorMs      int64
	AheadUntilMs func() int64
}

// Keeper supplies the engines with the rules of all apps. It is safe for concurrent use.
type Keeper struct {
	Index *Index

	cfg      Config
	bootedMs int64
	wake     wakeup.Signal
	watch    clockWatch // belongs to Run
	broken   sync.Map   // by app, the []dispatch.RuleStatus of its Broken rules

	mu          sync.Mutex // held while the engines are called and while the local files are written, but never while waiting for the log
	phase       Phase
	leads       bool
	feeding     bool                 // the rule of Lifecycle is served
	apps        map[string]*appState // only those with rules or records
	unsettled   map[string]bool      // the apps that wait for a decision with Settled facts
	deadlines   *btree.BTreeG[deadline]
	firstServed *localFile[map[string]int64]
	settings    *localFile[StoredSettings]
}

// appState is what a Keeper remembers about an app.
type appState struct {
	app    App
	memory Memory
	next   time.Time
	// unreported is set if the app's channels were affected between two calls of Update, whose caller also has to prepare their storage.
	unreported bool
}

type deadline struct {
	at  time.Time
	app string
}

// New returns a Keeper that serves no rules before the first Update.
func New(c Config) *Keeper {
	if c.SetBack == nil {
		c.SetBack = LoadSetBack(c.Dir, c.Clock, c.Logger)
	}
	earlier := func(a, b deadline) bool { return a.at.Before(b.at) || a.at.Equal(b.at) && a.app < b.app }
	return &Keeper{
		Index: newIndex(), cfg: c, bootedMs: c.Clock.Now().UnixMilli(), wake: wakeup.New(), watch: clockWatch{time.Now(), c.Clock.Now().UnixMilli()},
		apps: map[string]*appState{}, unsettled: map[string]bool{}, deadlines: btree.NewG(treeDegree, earlier),
		firstServed: loadLocalFile[map[string]int64](c.Dir, "rule-starts", c.Logger),
		settings:    loadLocalFile[StoredSettings](c.Dir, "event-rules", c.Logger),
	}
}

// Update serves the current rules of some apps. It returns the apps whose channels have to record or report something else now.
func (k *Keeper) Update(apps []string) (affected []string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	b := k.decide(apps, &batch{changed: true})
	return b.affected, errors.Join(b.err, k.feed(k.cfg.Lifecycle.AppsAPI))
}

// CatchUp reports that this node has applied what was committed before it started, and whether it leads. Call it whenever that may have
// changed. The rules of Pusher webhooks are provisional until the first call returns, so no event may be delivered before then.
func (k *Keeper) CatchUp(leads bool) {
	k.redecide(&batch{}, func() []string {
		elected := leads && !k.leads
		k.leads = leads
		switch {
		case k.phase == Starting:
			k.phase = CatchingUp
			return k.knownApps()
		case elected:
			return k.appsWithWebhooks()
		}
		return nil
	})
}

// knownApps returns every app that has rules, a local record or a cursor.
func (k *Keeper) knownApps() []string {
	apps := slices.Collect(maps.Keys(k.apps))
	apps = slices.AppendSeq(apps, maps.Keys(k.firstServed.entries))
	apps = slices.AppendSeq(apps, maps.Keys(k.settings.entries))
	for name := range k.cfg.EventLog.Cursors() {
		if app, _, _ := strings.Cut(name, "/"); app != dispatch.AllApps {
			apps = append(apps, app)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(apps)))
}

// appsWithWebhooks returns the apps whose identities a new leader may have to store or delete.
func (k *Keeper) appsWithWebhooks() (apps []string) {
	for id, s := range k.apps {
		if _, stored := k.cfg.Log.Row(WebhookTable, id); stored || len(s.app.Webhooks) > 0 {
			apps = append(apps, id)
		}
	}
	return apps
}

// WebhooksChanged must receive the changes of WebhookTable.
func (k *Keeper) WebhooksChanged(changes tables.Changes) {
	k.redecide(&batch{}, func() []string { return slices.Collect(changes.Keys) })
}

// StartsChanged must receive the changes of messages.CountTable.
func (k *Keeper) StartsChanged(changes tables.Changes) {
	var apps []string
	for _, row := range changes.Written {
		if app, _, _ := strings.Cut(row.Key, "/"); row.Key == messages.StartsKey(app) {
			apps = append(apps, app)
		}
	}
	if len(apps) > 0 {
		k.redecide(&batch{}, func() []string { return apps })
	}
}

// WebhookPrefixes returns the start of the rule IDs that each of an app's webhooks has, or would have after the next Update.
func (k *Keeper) WebhookPrefixes(app string, webhooks []Webhook) (prefixes []string) {
	if len(webhooks) == 0 {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	f := Facts{Phase: k.phase}
	f.Identities, _ = k.cfg.Log.Row(WebhookTable, app)
	d := decision{facts: &f}
	if s := k.apps[app]; s != nil {
		d.Memory = s.memory
	}
	for _, w := range d.identities(webhooks) {
		prefixes = append(prefixes, w.Prefix)
	}
	return prefixes
}

// batch is one decision for each of some apps. They share the reads of the log and the write to the local disk.
type batch struct {
	changed bool // see Facts.Changed
	// settledAt has the versions of the apps' rows before Node.Settled was called, or is nil.
	settledAt       map[string]rowVersions
	fileCommittedMs int64
	cursors         map[string]map[string]uint64 // by app and rule; read when first needed

	affected []string
	writes   []appWrite
	err      error
}

// redecide decides without a change of the configuration. apps is called with k.mu held.
func (k *Keeper) redecide(b *batch, apps func() []string) {
	k.mu.Lock()
	k.decide(apps(), b)
	if k.phase == CatchingUp {
		k.phase = CaughtUp
	}
	k.mu.Unlock()
	if b.err != nil {
		k.cfg.Logger.Error("some rules could not be activated", "err", b.err)
	}
	if len(b.affected) > 0 {
		k.cfg.Node.Reconfigure(b.affected)
	}
}

// decide makes and applies the plans of some apps, apart from their writes to the log. k.mu is held.
func (k *Keeper) decide(apps []string, b *batch) *batch {
	type change struct {
		app   string
		rules []dispatch.Rule
	}
	var changes []change
	durable := false
	for _, id := range apps {
		f := k.facts(id, b)
		now := Now{Local: time.Now(), Cluster: k.cfg.Clock.Now(), Earliest: k.cfg.Clock.Earliest()}
		if overdue := f.Memory.overdue(now.Local); len(overdue) > 0 {
			f.Undelivered = k.cfg.Node.Undelivered(id, overdue)
		}
		plan := Decide(f, now)
		k.remember(&f, &plan, b)
		durable = durable || plan.Durable
		k.cfg.SetBack.watch(plan.Memory.starts.latestMs)
		if f.Changed || !slices.EqualFunc(f.Memory.rules, plan.Rules, sameDecision) {
			changes = append(changes, change{id, plan.Rules})
		}
	}
	if durable {
		k.firstServed.store()
	}
	for _, c := range changes {
		b.err = errors.Join(b.err, k.apply(c.app, c.rules))
	}
	return b
}

// sameDecision compares what can differ between two plans for the same App.
func sameDecision(a, b dispatch.Rule) bool {
	return a.ID == b.ID && a.State == b.State && a.Start == b.Start && a.After == b.After && a.Since == b.Since
}

// facts gathers what Decide needs. k.mu is held.
func (k *Keeper) facts(id string, b *batch) Facts {
	s := k.apps[id]
	f := Facts{
		Changed: b.changed || s == nil, Phase: k.phase, Leads: k.leads,
		BootedMs: k.bootedMs, LastSeq: k.cfg.Log.LastSeq(), FileCommittedMs: b.fileCommittedMs,
	}
	f.SetBack, _ = k.cfg.SetBack.read()
	f.FloorMs = k.cfg.FloorMs
	if k.cfg.AheadUntilMs != nil {
		f.AheadUntilMs = k.cfg.AheadUntilMs()
	}
	if s != nil {
		f.App, f.Memory = s.app, s.memory
	}
	if f.Changed {
		f.App = k.cfg.Node.App(id)
	}
	f.Starts, f.Identities = k.rows(id)
	before, waited := b.settledAt[id]
	f.Settled = waited && before == rowVersions{f.Starts.Version, f.Identities.Version} // a newer row may list a rule that this node lacks
	f.Local.FirstServed = k.firstServed.entries[id]
	if stored, found := k.settings.entries[id]; found {
		f.Local.Settings = &stored
	}
	resumes := f.App.Origin == Removed && f.Local.Settings != nil && f.Phase != Starting && !f.Memory.removal.settingsUsed
	if resumes {
		f.Remembered = k.cfg.Node.RememberedApp(id, f.Local.Settings.Apps)
	}
	if resumes || f.Phase == CatchingUp {
		f.Cursors = k.cursors(id, b)
	}
	firstUse := f.Phase != CaughtUp || f.Memory.webhooks.atBoot != nil
	if firstUse && len(f.App.Webhooks)+len(f.Remembered.Webhooks) > 0 {
		f.SeqAtBoot = k.seqAtBoot(id)
	}
	return f
}

func (k *Keeper) rows(app string) (starts, identities tables.Row) {
	starts, _ = k.cfg.Log.Row(messages.CountTable, messages.StartsKey(app))
	identities, _ = k.cfg.Log.Row(WebhookTable, app)
	return starts, identities
}

func (k *Keeper) cursors(app string, b *batch) map[string]uint64 {
	if b.cursors != nil {
		return b.cursors[app]
	}
	b.cursors = map[string]map[string]uint64{}
	for name, seq := range k.cfg.EventLog.Cursors() {
		owner, rule, _ := strings.Cut(name, "/")
		if _, parked := k.cfg.Log.Row(events.ParkedTable, name); parked {
			seq = 0 // parked events are before the cursor
		}
		if b.cursors[owner] == nil {
			b.cursors[owner] = map[string]uint64{}
		}
		b.cursors[owner][rule] = seq
	}
	return b.cursors[app]
}

// seqAtBoot searches by time, because clients can cause events before CatchUp is called.
func (k *Keeper) seqAtBoot(app string) uint64 {
	return uint64(sort.Search(int(k.cfg.Log.LastSeq()), func(seq int) bool {
		_, _, next := k.cfg.EventLog.Read(app, uint64(seq), 1)
		return len(next) == 0 || next[0].TimeMs >= k.bootedMs
	}))
}

// remember stores what a plan leaves for later, in memory. k.mu is held.
func (k *Keeper) remember(f *Facts, plan *Plan, b *batch) {
	id, before := f.App.ID, appState{}
	if s := k.apps[id]; s != nil {
		before = *s
	}
	affected := affectsChannels(f.Memory.rules, plan.Rules)
	if affected || b.changed && before.unreported {
		b.affected = append(b.affected, id)
	}
	k.apps[id] = &appState{app: f.App, memory: plan.Memory, next: plan.Next, unreported: !b.changed && (affected || before.unreported)}
	hasRows := f.Starts.Version != 0 || f.Identities.Version != 0
	if len(plan.Rules) == 0 && !hasRows && !plan.Unsettled {
		delete(k.apps, id)
	}
	k.firstServed.set(id, plan.Local.FirstServed, len(plan.Local.FirstServed) > 0)
	if s := plan.Local.Settings; s != nil {
		k.settings.set(id, *s, true)
	} else {
		k.settings.set(id, StoredSettings{}, false)
	}
	for _, w := range plan.Log {
		b.writes = append(b.writes, appWrite{id, w})
	}
	delete(k.unsettled, id)
	if plan.Unsettled {
		k.unsettled[id] = true
	}
	k.deadlines.Delete(deadline{before.next, id})
	if !plan.Next.IsZero() {
		k.deadlines.ReplaceOrInsert(deadline{plan.Next, id})
	}
	if plan.Unsettled || !plan.Next.IsZero() || k.firstServed.changed || k.settings.changed {
		k.wake.Raise()
	}
}

// affectsChannels reports whether channels have to record or report something else after a change of their app's rules.
func affectsChannels(before, after []dispatch.Rule) bool {
	needChannels := func(rules []dispatch.Rule) []dispatch.Rule {
		return slices.DeleteFunc(slices.Clone(rules), func(r dispatch.Rule) bool {
			// The log records the events of these sources without a setting of the channels.
			return r.Source == dispatch.SourceChannelState || r.Source == dispatch.SourceLimits || r.Source == dispatch.SourceChannelJobs
		})
	}
	return !slices.EqualFunc(needChannels(before), needChannels(after), func(a, b dispatch.Rule) bool { return a.State == b.State && a.Same(&b) })
}

// apply passes each rule to the engine for its source. k.mu is held.
func (k *Keeper) apply(app string, rules []dispatch.Rule) error {
	var forEvents, forMessages, hooks []dispatch.Rule
	lifecycle := k.cfg.Lifecycle.Of(app)
	for _, r := range rules {
		own := &forEvents
		switch {
		case dispatch.IsTap(r.Source):
			own = &forMessages
		case r.Source == dispatch.SourceBeforePublish:
			own = &hooks
		}
		*own = append(*own, r)
		// The source of a broken rule may be unreadable, so either engine can have its progress.
		for _, other := range []*[]dispatch.Rule{&forEvents, &forMessages} {
			if other != own && (r.ID == dispatch.AnyRule || r.State == dispatch.Broken) {
				*other = append(*other, dispatch.Rule{App: app, ID: r.ID, State: dispatch.Kept})
			}
		}
		lifecycle = lifecycle || r.Source == dispatch.SourceChannelLifecycle && r.State == dispatch.Running
	}
	k.publishStatus(app, rules)
	return errors.Join(k.cfg.Hooks.Replace(app, hooks), k.cfg.Messages.Replace(app, forMessages), k.cfg.Events.Replace(app, forEvents), k.feed(lifecycle))
}

// feed starts the rule of Lifecycle when it is first needed. It never stops, because apps in the log may need it later.
func (k *Keeper) feed(needed bool) error {
	if k.feeding || !needed {
		return nil
	}
	err := k.cfg.Events.Replace(dispatch.AllApps, []dispatch.Rule{k.cfg.Lifecycle.Feed()})
	k.feeding = err == nil
	return err
}
