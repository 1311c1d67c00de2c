package apps

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// Index holds the apps that are in effect. Its only writer is the follower of the tables. Looking up an app never blocks, and changing one
// does not visit the others.
type Index struct {
	keys         *auth.Keys
	incarnations *tenancy.Records
	logger       *slog.Logger

	apps        sync.Map // app ID → *definition.App
	directory   atomic.Pointer[Directory]
	draft       Directory // the writer's copy, which shares its unchanged nodes with the published ones
	revision    atomic.Uint64
	hasFileApps atomic.Bool

	mu       sync.Mutex
	claims   map[string][]*definition.App    // the slices are immutable
	problems map[string][]definition.Problem // by app ID
	refused  map[string][]definition.Secret  // by app ID
}

func newIndex(keys *auth.Keys, incarnations *tenancy.Records, logger *slog.Logger) *Index {
	x := &Index{
		keys: keys, incarnations: incarnations, logger: logger, draft: newDirectory(),
		claims: map[string][]*definition.App{}, problems: map[string][]definition.Problem{}, refused: map[string][]definition.Secret{},
	}
	x.directory.Store(new(newDirectory()))
	return x
}

var absent = &definition.App{}

// App returns the app with an ID. If there is none, the result is empty and has no ID.
func (x *Index) App(id string) *definition.App {
	if app, ok := x.apps.Load(id); ok {
		return app.(*definition.App)
	}
	return absent
}

// HasApp reports whether an app exists.
func (x *Index) HasApp(id string) bool { return x.App(id).Exists() }

// All returns all apps, ordered by ID.
func (x *Index) All() (list []*definition.App) {
	for id := range x.Directory().Apps("") {
		if app := x.App(id); app.Exists() {
			list = append(list, app)
		}
	}
	return list
}

// Directory returns the current apps by ID and by account.
func (x *Index) Directory() *Directory { return x.directory.Load() }

// Revision changes whenever the set of apps with keys, or the account of an app, may have changed.
func (x *Index) Revision() uint64 { return x.revision.Load() }

// AccountOf returns the account of an app. For a former app, it is the account that is billed for the last usage.
func (x *Index) AccountOf(id string) string {
	if app := x.App(id); app.Exists() {
		return app.Account
	}
	return cmp.Or(x.incarnations.Of(id).Account, authority.DefaultAccount)
}

// OwnAccounts lists the accounts that belong to the operator, and not to a customer: DefaultAccount, those that the operator has marked, and
// the only account with apps if the configuration defines one of them.
func (x *Index) OwnAccounts(marked []string) []string {
	own := append([]string{authority.DefaultAccount}, marked...)
	apps := x.Directory().byAccount
	first, found := apps.Min()
	last, _ := apps.Max()
	if found && first.account == last.account && x.hasFileApps.Load() {
		own = append(own, first.account)
	}
	slices.Sort(own)
	return slices.Compact(own)
}

// Claims implements definition.Claims.
func (x *Index) Claims(claim string) []*definition.App {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.claims[claim]
}

// Problems returns the problems within and between the apps, ordered by app.
func (x *Index) Problems() (list []definition.Problem) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(x.problems)) {
		list = append(list, x.problems[id]...)
	}
	return list
}

// Refused returns, by app ID, the revoked secrets that the apps still define.
func (x *Index) Refused() map[string][]definition.Secret {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.refused)
}

// publish puts apps and their credentials into effect, and removes those that do not exist.
func (x *Index) publish(list []*definition.App) (changes []definition.Change) {
	moved, keysChanged, review := false, false, map[string]bool{}
	for _, app := range list {
		before := x.App(app.ID)
		if !before.Exists() {
			before = definition.Resolve(definition.Sources{ID: app.ID})
		}
		changes = append(changes, definition.Change{Before: before, After: app})
		if app.Exists() {
			x.apps.Store(app.ID, app)
		} else {
			x.apps.Delete(app.ID)
		}
		keys, err := app.Credentials()
		if err != nil {
			x.logger.Error("key allows nothing: its capability cannot be read", "app", app.ID, "err", err)
		}
		keysChanged = keysChanged || x.keys.HasApp(app.ID) != (len(keys) > 0)
		x.keys.ReplaceApp(app.ID, keys)
		if before.Account != app.Account {
			x.draft.set(app.ID, app.Account)
			moved = true
		}
		x.moveClaims(before, app, review)
	}
	if moved {
		x.directory.Store(&Directory{x.draft.byID.Clone(), x.draft.byAccount.Clone()})
	}
	if moved || keysChanged {
		x.revision.Add(1)
	}
	for id := range review {
		x.recordProblems(id)
	}
	return changes
}

// moveClaims replaces the claims of an app. It adds the app, and its former and new rivals, to affected.
func (x *Index) moveClaims(before, after *definition.App, affected map[string]bool) {
	old, wanted := before.Claims(), after.Claims()
	affected[after.ID] = true
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, claim := range slices.Concat(old, wanted) {
		holders := slices.DeleteFunc(slices.Clone(x.claims[claim]), func(a *definition.App) bool { return a.ID == after.ID })
		for _, rival := range holders {
			affected[rival.ID] = true
		}
		if slices.Contains(wanted, claim) {
			holders = append(holders, after)
		}
		setOrDelete(x.claims, claim, holders)
	}
}

func (x *Index) recordProblems(id string) {
	app := x.App(id)
	problems := slices.Concat(app.Problems, definition.Conflicts(app, x.Claims))
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, p := range problems {
		if !slices.Contains(x.problems[id], p) {
			x.logger.Error("a part of an app cannot be served as it is defined", "app", id, "problem", p.String())
		}
	}
	setOrDelete(x.problems, id, problems)
	for _, secret := range app.Refused {
		if !slices.Contains(x.refused[id], secret) {
			x.logger.Warn("an app defines a revoked secret, which is refused; replace it", "app", id, "name", secret.Name)
		}
	}
	setOrDelete(x.refused, id, app.Refused)
}

// setOrDelete keeps empty lists out of a map.
func setOrDelete[T any](m map[string][]T, key string, list []T) {
	m[key] = list
	if len(list) == 0 {
		delete(m, key)
	}
}
