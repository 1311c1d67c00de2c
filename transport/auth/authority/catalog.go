package authority

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
)

// catalog is what the log has about apps: those made at run time, and additions to apps of the configuration. It is
// immutable.
type catalog struct {
	apps       map[string]auth.App
	namespaces map[place]Namespace
}

type place struct{ app, namespace string }

// Namespace is what a namespace sets for its channels; nil is the general setting.
type Namespace struct {
	VacatedDelay          *time.Duration
	PresenceMembers       *int
	OccupiedByConnections bool
	Mutable               bool
	// Of messages on disk: how long they are kept, and how many publishes and bytes a channel has there at most; 0 is no bound. The
	// newest publish stays for PersistLast, whatever these say.
	PersistAge, PersistLast       time.Duration
	PersistMessages, PersistBytes int
}

// Apps are the apps in the log, by id. The map is shared: never write to it.
func (a *Authority) Apps() map[string]auth.App { return a.catalog.Load().apps }

// Namespace returns a namespace made at run time, or what applies to the whole app.
func (a *Authority) Namespace(app, id string) (Namespace, bool) {
	all := a.catalog.Load().namespaces
	n, ok := all[place{app, id}]
	if !ok {
		n, ok = all[place{app, ""}]
	}
	return n, ok
}

// HasApp reports whether an app is in the configuration or in the log.
func (a *Authority) HasApp(id string) bool {
	_, configured := a.configured.Load().accounts[id]
	_, stored := a.Apps()[id]
	return configured || stored
}

// IDs are the ids of all apps, in order.
func (a *Authority) IDs() []string {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(a.configured.Load().accounts)), maps.Keys(a.Apps()))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Accounts returns the account of each app, as of the call.
func (a *Authority) Accounts() func(app string) string {
	byApp := maps.Clone(a.configured.Load().accounts)
	if byApp == nil {
		byApp = map[string]string{}
	}
	for id, app := range a.Apps() {
		if byApp[id] == "" {
			byApp[id] = app.Account()
		}
	}
	return func(app string) string {
		account, exists := byApp[app]
		if !exists && a.c.FormerAccount != nil {
			account = a.c.FormerAccount(app) // which is billed for the app's last usage
		}
		return cmp.Or(account, DefaultAccount)
	}
}

// ApplyApps applies the rows of TableApps. A row that cannot be read is logged and left out.
func (a *Authority) ApplyApps(rows []tables.Row) {
	next := &catalog{apps: map[string]auth.App{}, namespaces: map[place]Namespace{}}
	file := a.configured.Load()
	keys, named := slices.Clone(file.keys), map[string]bool{}
	for _, k := range keys {
		named[k.Name()] = true
	}
	for _, r := range rows {
		var app auth.App
		if err := json.Unmarshal(r.Value, &app); err != nil {
			a.c.Logger.Error("app ignored: its entry in the log cannot be read", "app", r.Key, "err", err)
			continue
		}
		_, configured := file.accounts[app.ID]
		if app.Managed && file.adopts {
			app.Extends = configured // the row says whether the configuration had it at the last change
		}
		if app.Extends != configured {
			a.c.Logger.Warn("ignoring an app's entries in the partition log: the app was not created at run time, or is also defined in the configuration", "app", app.ID)
			if configured && app.Disabled {
				next.apps[app.ID] = auth.App{ID: app.ID, Extends: true, Disabled: true}
			}
			continue
		}
		own := slices.DeleteFunc(a.keysOf(app), func(k auth.Key) bool { return file.adopts && named[k.Name()] }) // the configuration wins
		keys = append(keys, own...)
		next.apps[app.ID] = app
		a.addNamespaces(next, &app)
	}
	for i, k := range keys[:len(file.keys)] {
		if next.apps[k.App].Disabled {
			keys[i] = auth.Key{App: k.App, ID: k.ID, Secret: k.Secret, Shut: auth.AppDisabled}
		}
	}
	before := a.catalog.Swap(next)
	a.c.Keys.Replace(keys)
	a.c.Changed(before.apps, next.apps)
}

// keysOf are the keys of an app. One whose capability cannot be read, such as that of a later version, allows nothing; the others work.
func (a *Authority) keysOf(app auth.App) (keys []auth.Key) {
	for _, k := range app.Keys {
		app.Keys = []auth.AppKey{k}
		own, err := app.AuthKeys()
		if err != nil {
			a.c.Logger.Error("key allows nothing: its capability in the log cannot be read", "app", app.ID, "err", err)
			own = []auth.Key{{App: app.ID, ID: k.ID, Secret: k.Secret, Revocable: k.Revocable}}
		}
		keys = append(keys, own...)
	}
	return keys
}

func (a *Authority) addNamespaces(to *catalog, app *auth.App) {
	most, _ := app.PresenceMembers() // checked when the app was made
	var vacatedDelay *time.Duration
	if app.Deleting {
		vacatedDelay = new(time.Duration)
	}
	if most != nil || vacatedDelay != nil {
		to.namespaces[place{app.ID, ""}] = Namespace{PresenceMembers: most, VacatedDelay: vacatedDelay}
	}
	for _, n := range app.Namespaces {
		ns, err := a.c.Namespace(n)
		if err != nil {
			a.c.Logger.Error("namespace ignored: its entry in the log cannot be read", "app", app.ID, "namespace", n.ID, "err", err)
			continue
		}
		if ns.PresenceMembers == nil {
			ns.PresenceMembers = most
		}
		ns.VacatedDelay = cmp.Or(vacatedDelay, ns.VacatedDelay)
		to.namespaces[place{app.ID, n.ID}] = ns
	}
}

// ApplyRevocations applies the rows of TableRevocations.
func (a *Authority) ApplyRevocations(rows []tables.Row) {
	list := make([]auth.Revocation, 0, len(rows))
	for _, r := range rows {
		var one auth.Revocation
		if err := json.Unmarshal(r.Value, &one); err != nil {
			a.c.Logger.Error("revocation ignored: its entry in the log cannot be read", "err", err)
			continue
		}
		list = append(list, one)
	}
	a.c.Keys.ReplaceRevocations(list)
}
