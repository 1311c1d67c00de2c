package authority

import (
	"cmp"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
)

// catalog is what the log has about apps: those made at run time, and additions to apps of the configuration. It can be read without a
// lock while one app is replaced.
type catalog struct {
	entries sync.Map // app ID → *entry
}

// entry is one app of the catalog. It is immutable.
type entry struct {
	app        auth.App
	namespaces map[string]Namespace // by ID; "" applies to the whole app
}

func (c *catalog) find(id string) *entry {
	found, _ := c.entries.Load(id)
	e, _ := found.(*entry)
	return e
}

func (c *catalog) apps() map[string]auth.App {
	apps := map[string]auth.App{}
	for id, e := range c.entries.Range {
		apps[id.(string)] = e.(*entry).app
	}
	return apps
}

// Namespace is what a namespace sets for its channels; nil is the general setting.
type Namespace struct {
	VacatedDelay          *time.Duration
	LossGrace             *time.Duration
	PresenceMembers       *int
	OccupiedByConnections bool
	Mutable               bool
	ForwardEdits          bool
	// Of messages on disk: how long they are kept, and how many publishes and bytes a channel has there at most; 0 is no bound. The
	// newest publish stays for PersistLast, whatever these say.
	PersistAge, PersistLast       time.Duration
	PersistMessages, PersistBytes int
}

// Apps returns a copy of all apps in the log, by ID. Use App to look at one of them.
func (a *Authority) Apps() map[string]auth.App { return a.catalog.Load().apps() }

// App returns an app in the log. Its slices and maps are shared: never write to them.
func (a *Authority) App(id string) (auth.App, bool) {
	if e := a.catalog.Load().find(id); e != nil {
		return e.app, true
	}
	return auth.App{}, false
}

// Revision changes whenever the set of apps with keys, or the account of an app, may have changed.
func (a *Authority) Revision() uint64 { return a.revision.Load() }

// Namespace returns a namespace made at run time, or what applies to the whole app.
func (a *Authority) Namespace(app, id string) (Namespace, bool) {
	e := a.catalog.Load().find(app)
	if e == nil {
		return Namespace{}, false
	}
	n, ok := e.namespaces[id]
	if !ok {
		n, ok = e.namespaces[""]
	}
	return n, ok
}

// HasApp reports whether an app is in the configuration or in the log.
func (a *Authority) HasApp(id string) bool {
	_, configured := a.configured.Load().accounts[id]
	return configured || a.catalog.Load().find(id) != nil
}

// IDs are the ids of all apps, in order.
func (a *Authority) IDs() []string { return slices.Collect(a.Directory().Apps("")) }

// AccountOf returns the current account of an app.
func (a *Authority) AccountOf(app string) string {
	account, configured := a.configured.Load().accounts[app]
	if account != "" {
		return account
	}
	if e := a.catalog.Load().find(app); e != nil {
		account = e.app.Account()
	} else if !configured && a.c.FormerAccount != nil {
		account = a.c.FormerAccount(app) // which is billed for the app's last usage
	}
	return cmp.Or(account, DefaultAccount)
}

// ApplyApps applies all rows of TableApps. A row that cannot be read is logged and left out.
func (a *Authority) ApplyApps(rows []tables.Row) {
	next, file := &catalog{}, a.configured.Load()
	var keys []auth.Key
	for _, r := range rows {
		if e := a.readApp(r, file); e != nil {
			next.entries.Store(r.Key, e)
			keys = append(keys, a.keysInEffect(r.Key, e, file)...)
		}
	}
	for id := range file.keys {
		if next.find(id) == nil {
			keys = append(keys, a.keysInEffect(id, nil, file)...)
		}
	}
	a.catalog.Store(next)
	a.c.Keys.Replace(keys)
	a.listAll()
	a.revision.Add(1)
	a.c.Changed()
}

// UpdateApps applies changes of TableApps. Unless they are complete, the cost does not depend on the number of other apps.
func (a *Authority) UpdateApps(changes tables.Changes) {
	if changes.Complete {
		a.ApplyApps(changes.Written)
		return
	}
	current, file := a.catalog.Load(), a.configured.Load()
	before, now := map[string]auth.App{}, map[string]auth.App{}
	replace := func(id string, e *entry) {
		existed, hadKeys, account := a.HasApp(id), a.c.Keys.HasApp(id), a.AccountOf(id)
		if old := current.find(id); old != nil {
			before[id] = old.app
		}
		if e == nil {
			current.entries.Delete(id)
		} else {
			current.entries.Store(id, e)
			now[id] = e.app
		}
		a.c.Keys.ReplaceApp(id, a.keysInEffect(id, e, file))
		if existed != a.HasApp(id) || account != a.AccountOf(id) {
			a.list(id)
		}
		if hadKeys != a.c.Keys.HasApp(id) || account != a.AccountOf(id) {
			a.revision.Add(1)
		}
	}
	for _, r := range changes.Written {
		replace(r.Key, a.readApp(r, file))
	}
	for _, id := range changes.Removed {
		replace(id, nil)
	}
	a.c.Updated(before, now)
}

// readApp returns the part of a row that is in effect, or nil.
func (a *Authority) readApp(r tables.Row, file *configured) *entry {
	var app auth.App
	if err := json.Unmarshal(r.Value, &app); err != nil {
		a.c.Logger.Error("app ignored: its entry in the log cannot be read", "app", r.Key, "err", err)
		return nil
	}
	_, configured := file.accounts[app.ID]
	if app.Managed && file.adopts {
		app.Extends = configured // the row says whether the configuration had it at the last change
	}
	if app.Extends != configured {
		a.c.Logger.Warn("ignoring an app's entries in the partition log: the app was not created at run time, or is also defined in the configuration", "app", app.ID)
		if configured && app.Disabled {
			return &entry{app: auth.App{ID: app.ID, Extends: true, Disabled: true}}
		}
		return nil
	}
	return &entry{app: app, namespaces: a.namespacesOf(&app)}
}

// definedKeys combines an app's keys in the configuration with those of its entry, which may be nil.
func (a *Authority) definedKeys(id string, e *entry, file *configured) []auth.Key {
	inFile := file.keys[id]
	if e == nil {
		return inFile
	}
	keys := slices.Clone(inFile)
	if e.app.Disabled {
		for i, k := range keys {
			keys[i] = auth.Key{App: k.App, ID: k.ID, Secret: k.Secret, Shut: auth.AppDisabled}
		}
	}
	for _, own := range a.keysOf(e.app) {
		if !file.adopts || !slices.ContainsFunc(inFile, func(k auth.Key) bool { return k.ID == own.ID }) { // the configuration wins
			keys = append(keys, own)
		}
	}
	return keys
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

func (a *Authority) namespacesOf(app *auth.App) map[string]Namespace {
	namespaces := map[string]Namespace{}
	most, _ := app.PresenceMembers() // checked when the app was made
	var vacatedDelay *time.Duration
	if app.Deleting {
		vacatedDelay = new(time.Duration)
	}
	if most != nil || vacatedDelay != nil {
		namespaces[""] = Namespace{PresenceMembers: most, VacatedDelay: vacatedDelay}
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
		namespaces[n.ID] = ns
	}
	return namespaces
}

// UpdateRevocations applies changes of TableRevocations.
func (a *Authority) UpdateRevocations(changes tables.Changes) {
	for _, d := range a.revocations.Update(changes, decoder[auth.Revocation](a.c.Logger, "revocation ignored: its entry in the log cannot be read")) {
		if d.New != nil { // first, so that a rewritten revocation is never missing
			a.c.Keys.AddRevocations(*d.New)
		}
		if d.Old != nil {
			a.c.Keys.RemoveRevocation(*d.Old)
		}
	}
}

// decoder returns a function that decodes rows of JSON, and logs a message for each that it cannot decode.
func decoder[V any](log *slog.Logger, message string) func(tables.Row) (V, bool) {
	return func(row tables.Row) (value V, ok bool) {
		err := json.Unmarshal(row.Value, &value)
		if err != nil {
			log.Error(message, "key", row.Key, "err", err)
		}
		return value, err == nil
	}
}
