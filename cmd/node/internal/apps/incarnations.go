package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth/authority"
)

// removalLate is the age at which the status reports a removal. A failover and the grace period after a restart are shorter.
const removalLate = 5 * time.Minute

// BindTenancy completes the Catalog.
func (c *Catalog) BindTenancy(s *tenancy.Service) { c.tenancy = s }

// beginRemoval begins the removal of a sandbox app's data. With an older member, the removal is postponed.
func (c *Catalog) beginRemoval(ctx context.Context, app string) error {
	err := c.tenancy.Begin(ctx, app, func() (string, error) { return c.Authority.Accounts()(app), nil })
	if errors.Is(err, tenancy.ErrUnsupported) {
		return nil
	}
	return err
}

// Withholds reports whether an app of a file must not be served, because its ID has the data of another app.
func (c *Catalog) Withholds(app config.App) bool {
	return c.Incarnations.Of(app.ID).Withholds(cmp.Or(app.Account, authority.DefaultAccount))
}

// withoutWithheld returns the apps that may be served, and records the others for Problems.
func (c *Catalog) withoutWithheld(apps []config.App) []config.App {
	var withheld []string
	for _, app := range apps {
		if c.Withholds(app) {
			withheld = append(withheld, app.ID)
			c.env.Logger.Warn("an app of the configuration is not served", "app", app.ID, "reason", c.Incarnations.Of(app.ID).Refusal(app.ID))
		}
	}
	if c.withheld.Store(&withheld); withheld == nil {
		return apps
	}
	return slices.DeleteFunc(slices.Clone(apps), c.Withholds)
}

// Problems returns the apps of the configuration that are not served because of retained data, and the apps whose removal is late.
func (c *Catalog) Problems() (withheld, late []string) {
	for _, app := range c.Incarnations.Reserved() {
		switch r, list := c.Incarnations.Of(app), c.withheld.Load(); {
		case r.State != tenancy.Removing && list != nil && slices.Contains(*list, app):
			withheld = append(withheld, app)
		case r.State == tenancy.Removing && c.cfg.View.Clock.Now().Sub(time.UnixMilli(r.SinceMs)) > removalLate:
			late = append(late, app)
		}
	}
	return withheld, late
}

// Files implements tenancy.Config.Files. Applied apps are read from the partition log, because this node may use a changed file before it
// is committed.
func (c *Catalog) Files() (tenancy.Files, error) {
	s, err := c.Applied.State()
	if err != nil || s.Apps == nil {
		return tenancy.Files{Accounts: terms.Accounts(c.env.Live.LastFileApps())}, err
	}
	var list []struct{ ID, Account string }
	if err := json.Unmarshal(s.Apps.Apps, &list); err != nil {
		return tenancy.Files{}, err
	}
	files := tenancy.Files{Accounts: map[string]string{}, Applied: true, Agreed: s.Agreed(c.allCoreNodes())}
	for _, app := range list {
		files.Accounts[app.ID] = cmp.Or(app.Account, authority.DefaultAccount)
	}
	return files, nil
}

// NodesWithOtherApps returns the core members, including dead ones, that may serve other apps than those in this node's file.
func (c *Catalog) NodesWithOtherApps() []string {
	s, _ := c.Applied.State() // Files reports the error
	return s.Replaced(c.env.NodeID, "", c.allCoreNodes())
}

// updateIncarnations withholds or releases the apps whose IDs have been reserved or freed.
func (r *Reconciler) updateIncarnations(changes tables.Changes) {
	changed := r.cfg.Catalog.Incarnations.Update(changes)
	if len(changed) == 0 {
		return
	}
	if changes.Complete || r.cfg.Catalog.inFiles(changed) {
		r.applyClusterApps(nil)
	}
	r.cfg.Host.ReconfigureApps(changed) // the channels of a removed app close without a delay
}

// inFiles reports whether one of the IDs belongs to an app of the configuration, even to one that is withheld. It waits for a
// configuration that is being resolved, because that may have read older records.
func (c *Catalog) inFiles(ids []string) (found bool) {
	c.env.Live.Update(func(*config.Config) *config.Config {
		withheld := c.withheld.Load()
		found = slices.ContainsFunc(ids, func(id string) bool {
			return c.env.Live.AppIndex().Has(id) || withheld != nil && slices.Contains(*withheld, id)
		})
		return nil
	})
	return found
}
