package apps

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// Takeovers finds the stored objects that a committed file has defined, and plans their deletion. It implements raftstore.TableObserver,
// because in a stored log below level 7 the next entry can replace that file, and a handler that follows the tables could skip it.
// Deleting in the state machine, or refusing the next file there, would change how stored logs replay. A tombstone needs a commit, so it
// could be lost in the same ways as the deletion.
//
// If the file was replaced before this node was running, the stored object has returned, and may be in use. It is then only reported
// (decision 0111). Its fingerprint distinguishes it from an edited or later object. Below level 7, core nodes keep the fingerprints in
// Raft's stable store, so that the report survives restarts and snapshots.
type Takeovers struct {
	planned wakeup.Signal

	mu          sync.Mutex
	caughtUp    bool // later states were committed while this node was running
	fileVersion uint64
	appsVersion uint64
	file        map[string]json.RawMessage // this map and the following ones are by app ID
	byApp       map[string]takeover
	noted       map[string][]string // the fingerprints of the objects in byApp, for this node's disk
	restored    map[string][]string // noted as it was at startup; it is kept during the replay, which can begin before the objects exist
}

// takeover describes one version of an app's row.
type takeover struct {
	version      uint64
	rest         *auth.App // the row without the deleted objects
	deleted      []definition.Object
	fingerprints []string // of the deleted objects
	returned     []admin.AppObject
}

// NewTakeovers returns Takeovers that have observed nothing.
func NewTakeovers() *Takeovers {
	return &Takeovers{planned: wakeup.New(), byApp: map[string]takeover{}, noted: map[string][]string{}}
}

// Tables implements raftstore.TableObserver.
func (*Takeovers) Tables() []string {
	return []string{applied.Table, authority.TableApps, tenancy.Table}
}

// Restore implements raftstore.TableObserver.
func (t *Takeovers) Restore(note []byte) {
	_ = json.Unmarshal(note, &t.restored) // most nodes have no note
	maps.Copy(t.noted, t.restored)
}

// Observe implements raftstore.TableObserver.
func (t *Takeovers) Observe(states []raftstore.TableState) (note []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	unsaved := false
	for _, s := range states {
		ids, rows := s.Changed, s.Tables[authority.TableApps]
		if file := s.Tables[applied.Table].Row(applied.KeyApps); s.Replaced || file.Version != t.fileVersion {
			t.fileVersion, t.file = file.Version, applied.ByID(file.Value)
			ids = distinct(slices.AppendSeq(slices.AppendSeq(slices.Collect(maps.Keys(t.file)), maps.Keys(t.noted)), maps.Keys(t.byApp)))
		}
		for _, id := range ids {
			found := t.plan(id, rows.Row(id), func() *config.App { return t.servedEntry(s, id) })
			if t.noted[id] != nil || !protocol.OrderedTakeovers.In(s.Level) {
				found = distinct(slices.Concat(t.restored[id], found))
				unsaved = unsaved || !slices.Equal(t.noted[id], found)
				setOrDelete(t.noted, id, found)
			}
		}
		t.appsVersion = rows.Version()
	}
	if unsaved {
		note, _ = json.Marshal(t.noted) // plain data
	}
	return note
}

// plan updates the takeover of one app, and returns the fingerprints of its objects. entry decodes the app in the file.
func (t *Takeovers) plan(id string, row raftstore.Row, entry func() *config.App) (found []string) {
	before := t.byApp[id]
	delete(t.byApp, id)
	var stored auth.App
	if t.file[id] == nil && t.noted[id] == nil || json.Unmarshal(row.Value, &stored) != nil {
		return nil
	}
	// A dialect section has no creation time, so the changes that a snapshot skips may have replaced it with an identical one.
	// Such a section is only reported, although it may be a new one.
	skipped := row.Version > t.appsVersion+1
	file, next := entry(), takeover{version: row.Version}
	next.rest, next.deleted = definition.Without(&stored, func(o definition.StoredObject) bool {
		fingerprint := o.Fingerprint()
		witnessed := t.caughtUp && slices.Contains(before.fingerprints, fingerprint) && (!skipped || o.Kind != definition.KindDialect)
		if witnessed || o.DefinedIn(file) {
			found, next.fingerprints = append(found, fingerprint), append(next.fingerprints, fingerprint)
			t.planned.Raise()
			return true
		}
		if slices.Contains(t.noted[id], fingerprint) {
			found, next.returned = append(found, fingerprint), append(next.returned, admin.AppObject{App: id, Kind: string(o.Kind), ID: o.ID})
		}
		return false
	})
	if len(found) > 0 {
		t.byApp[id] = next
	}
	return found
}

// servedEntry returns an app of the committed file. It is empty if the app is withheld, because the row is then another customer's.
func (t *Takeovers) servedEntry(s raftstore.TableState, id string) *config.App {
	var record tenancy.Record
	_ = json.Unmarshal(s.Tables[tenancy.Table].Row(id).Value, &record) // a missing record withholds nothing
	// If the entry is unreadable, a later version has applied it, and its nodes delete the objects.
	apps, _ := terms.Applied([]byte("[" + string(t.file[id]) + "]"))
	if len(apps) == 0 || record.Withholds(claimOf(&apps[0])) {
		return &config.App{}
	}
	return &apps[0]
}

// pending returns the takeovers that delete objects. The node must have caught up with the log, and observed it.
func (t *Takeovers) pending() map[string]takeover {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.caughtUp, t.restored = true, nil
	pending := maps.Clone(t.byApp)
	maps.DeleteFunc(pending, func(_ string, one takeover) bool { return len(one.deleted) == 0 })
	return pending
}

// Returned lists the stored objects that are in effect again since a log below level 7 removed them from the file, ordered by app.
func (c *Catalog) Returned() (list []admin.AppObject) {
	t := c.cfg.Takeovers
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.byApp)) {
		if c.Apps.App(id).Stored {
			list = append(list, t.byApp[id].returned...)
		}
	}
	return list
}

// RunTakeovers commits the planned deletions until ctx ends. Every node runs it, because the file's writer may have crashed.
func (c *Catalog) RunTakeovers(ctx context.Context) {
	retry := time.After(0) // the first attempt also finds the end of the replay
	for {
		select {
		case <-c.cfg.Takeovers.planned:
		case <-retry:
		case <-ctx.Done():
			return
		}
		if err := c.supersede(ctx); err != nil {
			c.env.Logger.Debug("the objects that the applied apps replace have not been deleted yet", "err", err)
			retry = time.After(time.Second)
		}
	}
}

// supersede implements applied.Config.Supersede. A conflict means that another writer has made progress, so it retries.
func (c *Catalog) supersede(ctx context.Context) error {
	for {
		if err := c.commitDeletions(ctx); !errors.Is(err, tables.ErrExists) {
			return err
		}
	}
}

func (c *Catalog) commitDeletions(ctx context.Context) error {
	view := c.cfg.View
	if err := view.Log.ReadIndex(ctx); err != nil {
		return err
	}
	view.Store.Tables().AwaitObserver()
	pending := c.cfg.Takeovers.pending()
	if len(pending) == 0 {
		return nil
	}
	// Every node should serve the file's objects before it loses the stored ones.
	if err := view.Tables.Spread(ctx, applied.Table, view.Log.TableVersion(applied.Table)); err != nil {
		return err
	}
	for id, d := range pending {
		value, _ := json.Marshal(d.rest) // it was decoded from JSON
		if _, err := view.Log.Swap(ctx, tables.Put{Table: authority.TableApps, Key: id, Value: value}, d.version, false); err != nil {
			return err
		}
		c.env.Logger.Info("objects of the control API were deleted, because a configuration file took them over", "app", id, "objects", d.deleted)
	}
	return view.Tables.Spread(ctx, authority.TableApps, view.Log.TableVersion(authority.TableApps))
}
