package apps

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// Takeovers finds the stored objects that a committed file has defined, and plans their deletion. It implements raftstore.TableObserver,
// because an older node can replace that file in the next entry of the log. See decision 0122.
type Takeovers struct {
	planned component.Signal

	mu          sync.Mutex
	fileVersion uint64
	file        map[string]json.RawMessage // this map and the following ones are by app ID
	tombstones  map[string]tombstones      // the note on this node's disk
	deletions   map[string]deletion
}

// tombstones lists objects that must be deleted even if the file no longer defines them.
type tombstones struct {
	Version      uint64 // of the table of apps
	Fingerprints []string
}

// deletion replaces one version of a row.
type deletion struct {
	version uint64
	rest    *auth.App
	objects []definition.Object
}

// NewTakeovers returns Takeovers that have observed nothing.
func NewTakeovers() *Takeovers {
	return &Takeovers{planned: component.NewSignal(), tombstones: map[string]tombstones{}, deletions: map[string]deletion{}}
}

// Tables implements raftstore.TableObserver.
func (*Takeovers) Tables() []string {
	return []string{applied.Table, authority.TableApps, tenancy.Table}
}

// Restore implements raftstore.TableObserver.
func (t *Takeovers) Restore(note []byte) {
	_ = json.Unmarshal(note, &t.tombstones) // most nodes have no note
}

// Observe implements raftstore.TableObserver.
func (t *Takeovers) Observe(states []raftstore.TableState) (note []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	unsaved := false
	for _, s := range states {
		ids := s.Changed
		if file := s.Tables[applied.Table].Row(applied.KeyApps); s.Replaced || file.Version != t.fileVersion {
			t.fileVersion, t.file = file.Version, applied.ByID(file.Value)
			ids = slices.AppendSeq(slices.Collect(maps.Keys(t.file)), maps.Keys(t.tombstones))
			clear(t.deletions)
		}
		for _, id := range ids {
			before := t.tombstones[id]
			t.plan(s, id)
			unsaved = unsaved || !slices.Equal(before.Fingerprints, t.tombstones[id].Fingerprints)
		}
	}
	if unsaved {
		note, _ = json.Marshal(t.tombstones) // plain data
	}
	return note
}

// plan updates the deletion and the tombstones of one app.
func (t *Takeovers) plan(s raftstore.TableState, id string) {
	table, known := s.Tables[authority.TableApps], t.tombstones[id]
	row := table.Row(id)
	if table.Version() < known.Version { // the node is replaying entries that precede its note
		return
	}
	delete(t.deletions, id)
	delete(t.tombstones, id)
	var stored auth.App
	if t.file[id] == nil && known.Version == 0 || json.Unmarshal(row.Value, &stored) != nil {
		return
	}
	file, found := t.servedEntry(s, id), tombstones{Version: row.Version}
	rest, removed := definition.Without(&stored, func(o definition.StoredObject) bool {
		taken := o.DefinedIn(file) || slices.Contains(known.Fingerprints, o.Fingerprint())
		if taken {
			found.Fingerprints = append(found.Fingerprints, o.Fingerprint())
		}
		return taken
	})
	if len(removed) == 0 {
		return
	}
	if known.Version > 0 || !protocol.OrderedTakeovers.SupportedBy(s.Level) {
		t.tombstones[id] = found
	}
	t.deletions[id] = deletion{row.Version, rest, removed}
	t.planned.Raise()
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

func (t *Takeovers) pending() map[string]deletion {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.deletions)
}

// RunTakeovers commits the planned deletions until ctx ends. Every node runs it, because the file's writer may have crashed or may be older.
func (c *Catalog) RunTakeovers(ctx context.Context) {
	var retry <-chan time.Time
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
		c.env.Logger.Info("objects of the control API were deleted, because a configuration file took them over", "app", id, "objects", d.objects)
	}
	return view.Tables.Spread(ctx, authority.TableApps, view.Log.TableVersion(authority.TableApps))
}
