package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/auth/authority"
)

// takeover is the planned deletion of stored objects that a committed file has defined. It stays valid for as long as the row is unchanged,
// even if the file is replaced.
type takeover struct {
	file    config.App
	version uint64 // of the row
	rest    []byte // the row without the objects
	objects []definition.Object
}

// noteTakeovers plans the deletions for the file that this node is about to serve. A node of version 0.6 may replace that file as soon as all
// nodes serve it, without waiting for supersede.
func (c *Catalog) noteTakeovers() {
	if s, err := c.Applied.State(); err == nil && s.Apps != nil && c.cfg.AppliesFile && c.cfg.View.Lease.CaughtUp() {
		_, _ = c.planTakeovers(s.Apps, c.Applied.Fence(s)) // after an error, the follower applies the next file
	}
}

// planTakeovers adds the deletions that a committed file causes, and returns all pending ones by app ID.
func (c *Catalog) planTakeovers(committed *applied.Apps, fence func() error) (map[string]*takeover, error) {
	file, _ := terms.Applied(committed.Apps) // if they are unreadable, a later version has applied them, and its nodes do this
	c.planning.Lock()
	defer c.planning.Unlock()
	for _, app := range file {
		row, _ := c.cfg.View.Log.Row(authority.TableApps, app.ID)
		var earlier []definition.Object
		if t := c.takeovers[app.ID]; t != nil && t.version == row.Version {
			row.Value, earlier = t.rest, t.objects
		}
		s, _ := c.sources(fileInEffect{}, app.ID, row.Value) // an unreadable row is not served
		rest, removed := definition.Supersede(s.Row, &app)
		if len(removed) == 0 || c.Withholds(app) { // the row of a withheld app is another customer's
			continue
		}
		value, err := json.Marshal(rest)
		if err := cmp.Or(err, fence()); err != nil {
			return nil, err
		}
		c.takeovers[app.ID] = &takeover{app, row.Version, value, append(removed, earlier...)}
	}
	return maps.Clone(c.takeovers), nil
}

// supersede implements applied.Config.Supersede.
func (c *Catalog) supersede(ctx context.Context, committed *applied.Apps, fence func() error) error {
	view := c.cfg.View
	view.Tables.Update() // Withholds needs the current records
	pending, err := c.planTakeovers(committed, fence)
	if len(pending) == 0 {
		return err
	}
	// Every node should serve the file's objects before it loses the stored ones.
	if err := view.Tables.Spread(ctx, applied.Table, view.Log.TableVersion(applied.Table)); err != nil {
		return err
	}
	for _, t := range pending {
		if err := c.commitTakeover(ctx, t); err != nil {
			return err
		}
	}
	return view.Tables.Spread(ctx, authority.TableApps, view.Log.TableVersion(authority.TableApps))
}

// commitTakeover swaps the row. The takeover remains pending only if a retry can succeed.
func (c *Catalog) commitTakeover(ctx context.Context, t *takeover) (err error) {
	id := t.file.ID
	if !c.Withholds(t.file) { // noteTakeovers may have read older records
		_, err = c.cfg.View.Log.Swap(ctx, tables.Put{Table: authority.TableApps, Key: id, Value: t.rest}, t.version, false)
		if err == nil {
			c.env.Logger.Info("objects of the control API were deleted, because the configuration file defines them", "app", id, "objects", t.objects)
		}
	}
	c.planning.Lock()
	defer c.planning.Unlock()
	if c.takeovers[id] == t && (err == nil || errors.Is(err, tables.ErrExists)) {
		delete(c.takeovers, id)
	}
	return err
}
