// Package pusherhooks gives each Pusher webhook an identity that outlasts changes of its settings.
//
// Delivery progress belongs to rule IDs, but a webhook has no ID in the settings. Every node therefore pairs an app's webhooks with the
// earlier ones, whose rule IDs they keep. The leader stores the result in the partition log.
//
//   - identity.go: the pairing, which is pure.
//   - keeper.go: [Keeper], which supplies the rules that a node serves.
//   - record.go: the leader's writes.
package pusherhooks

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"sort"
	"sync"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/events"
)

// Table has a row for each app with Pusher webhooks. Its value is a JSON list of identities.
const Table = "pusher-webhooks"

// Log is the part of the partition log that a Keeper uses.
type Log interface {
	tables.Log
	LastSeq() uint64
}

// Config holds the dependencies of a Keeper.
type Config struct {
	Log    Log
	Events dispatch.EventLog
	Leads  func() bool
	// Settled returns when Serve has received all changes that were committed before the call.
	Settled func(context.Context) error
	Clock   *clock.Clock
	Logger  *slog.Logger
}

// Keeper knows the identities of all webhooks. It is safe for concurrent use.
type Keeper struct {
	cfg      Config
	bootedMs int64
	wake     wakeup.Signal

	recording chan struct{} // a semaphore that Record holds while it waits for the log

	mu         sync.Mutex
	caughtUp   bool
	atBoot     map[string]progress // by app, until it is first served after CatchUp
	served     map[string]servedApp
	unrecorded map[string]bool // the apps whose rows differ from what is served
}

// servedApp is the last result of Serve for an app.
type servedApp struct {
	identities []identity
	rowVersion uint64 // from which they were derived, or 0
}

// New returns a Keeper. Its rules are provisional until CatchUp, and the events of the partition log must not be delivered before then.
func New(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, bootedMs: cfg.Clock.Now().UnixMilli(), wake: wakeup.New(), recording: make(chan struct{}, 1),
		atBoot: map[string]progress{}, served: map[string]servedApp{}, unrecorded: map[string]bool{},
	}
}

var webhookCursor = regexp.MustCompile(`^([^/]+)/(pusher-(?:[0-9a-f]{8}-){1,2})(state|members)$`)

// CatchUp reports that this node has applied what was committed before it started. The first call returns the apps to serve again.
func (k *Keeper) CatchUp() (apps []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.caughtUp {
		return nil
	}
	k.caughtUp = true
	for name, seq := range k.cfg.Events.Cursors() {
		parts := webhookCursor.FindStringSubmatch(name)
		if parts == nil {
			continue
		}
		app, prefix, suffix := parts[1], parts[2], parts[3]
		if _, parked := k.cfg.Log.Row(events.ParkedTable, name); parked {
			seq = 0 // parked events are before the cursor
		}
		if k.atBoot[app] == nil {
			k.atBoot[app] = progress{}
		}
		if k.atBoot[app][prefix] == nil {
			k.atBoot[app][prefix] = map[string]uint64{}
		}
		k.atBoot[app][prefix][suffix] = seq
	}
	return slices.Sorted(maps.Keys(k.atBoot))
}

// Rules returns the rules that Serve would return, and changes nothing. p may be nil.
func (k *Keeper) Rules(app string, p *config.Pusher) []terms.WebhookRule {
	k.mu.Lock()
	defer k.mu.Unlock()
	return rulesOf(p, k.resolve(app, p).identities)
}

// Serve returns the rules of an app's webhooks, and remembers their identities. Call it whenever the app or its row in Table changes.
func (k *Keeper) Serve(app string, p *config.Pusher) []terms.WebhookRule {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := k.resolve(app, p)
	inUse := len(next.identities) > 0 || next.rowVersion > 0
	switch {
	case !inUse:
		delete(k.atBoot, app)
		delete(k.served, app)
		delete(k.unrecorded, app)
	case !k.caughtUp:
		k.atBoot[app] = progress{}
	default:
		delete(k.atBoot, app)
		k.served[app] = next
		k.noteUnrecorded(app)
	}
	return rulesOf(p, next.identities)
}

// resolve pairs the webhooks with the best record of the earlier ones. k.mu is held.
func (k *Keeper) resolve(app string, p *config.Pusher) servedApp {
	wanted := identitiesOf(p)
	row, stored := k.cfg.Log.Row(Table, app)
	if len(wanted) == 0 {
		return servedApp{rowVersion: row.Version}
	}
	var earlier []identity
	cursors, firstUse := k.atBoot[app]
	switch {
	case stored && json.Unmarshal(row.Value, &earlier) == nil:
	case !k.caughtUp:
		earlier = wanted
	case firstUse:
		earlier = fromCursors(cursors, p, k.seqAtBoot(app))
	default:
		earlier = k.served[app].identities
	}
	list := carryOver(earlier, wanted, func(prefix, suffix string) start { return k.startOf(app, prefix, suffix) })
	return servedApp{identities: list, rowVersion: row.Version}
}

// startOf returns where a new rule begins, which is where this node has first seen it. k.mu is held.
func (k *Keeper) startOf(app, prefix, suffix string) start {
	for _, w := range k.served[app].identities {
		if from, seen := w.Starts[suffix]; seen && w.Prefix == prefix {
			return from
		}
	}
	if _, firstUse := k.atBoot[app]; firstUse || !k.caughtUp {
		return start{After: k.seqAtBoot(app), SinceMs: k.bootedMs}
	}
	return start{After: k.cfg.Log.LastSeq(), SinceMs: k.cfg.Clock.Now().UnixMilli()}
}

// seqAtBoot returns a seq that separates the app's events before this boot from the later ones. It searches by time, because clients can
// cause events before CatchUp is called.
func (k *Keeper) seqAtBoot(app string) uint64 {
	return uint64(sort.Search(int(k.cfg.Log.LastSeq()), func(seq int) bool {
		_, _, next := k.cfg.Events.Read(app, uint64(seq), 1)
		return len(next) == 0 || next[0].TimeMs >= k.bootedMs
	}))
}

func rulesOf(p *config.Pusher, identities []identity) []terms.WebhookRule {
	rules := terms.WebhookRules(p)
	for i := range rules {
		rule, w := &rules[i], identities[rules[i].Webhook]
		rule.ID, rule.After, rule.SinceMs = w.Prefix+rule.Suffix, w.Starts[rule.Suffix].After, w.Starts[rule.Suffix].SinceMs
	}
	return rules
}
