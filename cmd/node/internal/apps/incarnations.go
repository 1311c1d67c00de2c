package apps

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/auth/authority"
)

// removalLate is the age at which the status reports a removal. A failover and the grace period after a restart are shorter.
const removalLate = 5 * time.Minute

// BindTenancy completes the Catalog.
func (c *Catalog) BindTenancy(s *tenancy.Service) { c.tenancy = s }

// claimOf returns what identifies an app of a file.
func claimOf(app *config.App) tenancy.Claim {
	keys := make([]string, len(app.Keys))
	for i := range app.Keys {
		keys[i] = app.Keys[i].Key
	}
	return tenancy.NewClaim(cmp.Or(app.Account, authority.DefaultAccount), keys)
}

// claimsOf returns the claims of all apps of a file by ID.
func (c *Catalog) claimsOf(apps []config.App) map[string]tenancy.Claim {
	claims, digest := make(map[string]tenancy.Claim, len(apps)), c.env.Live.Digest(apps)
	for i := range apps {
		claim := claimOf(&apps[i])
		claim.File = digest
		claims[apps[i].ID] = claim
	}
	return claims
}

// Withholds reports whether an app of a file must not be served, because its ID has the data of another app.
func (c *Catalog) Withholds(app config.App) bool {
	return c.Incarnations.Of(app.ID).Withholds(claimOf(&app))
}

// withoutWithheld returns the apps that may be served, and records the others for Problems.
func (c *Catalog) withoutWithheld(apps []config.App) []config.App {
	withheld, claims := map[string]tenancy.Claim{}, c.claimsOf(apps)
	for _, app := range apps {
		if c.Incarnations.Of(app.ID).Withholds(claims[app.ID]) {
			withheld[app.ID] = claims[app.ID]
			c.env.Logger.Warn("an app of the configuration is not served", "app", app.ID, "reason", c.Incarnations.Of(app.ID).Refusal(app.ID, withheld[app.ID].Account))
		}
	}
	if c.withheld.Store(&withheld); len(withheld) == 0 {
		return apps
	}
	return slices.DeleteFunc(slices.Clone(apps), func(app config.App) bool {
		_, found := withheld[app.ID]
		return found
	})
}

// Problems returns the apps of the configuration that are not served because of kept data, and the apps whose removal is late.
func (c *Catalog) Problems() (withheld, late []string) {
	for _, app := range slices.Sorted(maps.Keys(*c.withheld.Load())) {
		if c.Incarnations.Of(app).State != tenancy.Removing {
			withheld = append(withheld, app)
		}
	}
	for _, app := range c.Incarnations.Reserved() {
		if r := c.Incarnations.Of(app); r.State == tenancy.Removing && c.cfg.View.Clock.Now().Sub(time.UnixMilli(r.SinceMs)) > removalLate {
			late = append(late, app)
		}
	}
	return withheld, late
}

// WithheldFor returns the account that the configuration names for an app which is withheld, or "".
func (c *Catalog) WithheldFor(app string) string { return (*c.withheld.Load())[app].Account }

// SettledFiles implements tenancy.Config.Files. After a restore, it fails until the node's file has replaced the apps of the backup.
// Those would release the IDs that the restore has reserved, and the file's apps could then take over another account's data.
func (c *Catalog) SettledFiles() (tenancy.Files, error) {
	s, _ := c.Applied.State() // Files reports the error
	if s.Restoring(c.allCoreNodes()) {
		return tenancy.Files{}, errors.New("the restored node has not applied its configuration file yet")
	}
	return c.Files()
}

// Files returns the apps of the configuration. Applied apps are read from the partition log, because this node may use a changed file before it
// is committed.
func (c *Catalog) Files() (tenancy.Files, error) {
	s, err := c.Applied.State()
	if err != nil {
		return tenancy.Files{}, err
	}
	if s.Apps != nil {
		claims, err := AppliedClaims(s.Apps)
		return tenancy.Files{Apps: claims, Applied: true, Agreed: s.Agreed(c.allCoreNodes())}, err
	}
	return tenancy.Files{Apps: c.claimsOf(c.env.Live.LastFileApps()), Agreed: len(c.NodesWithOtherApps()) == 0}, nil
}

// AppliedClaims returns the claims of applied apps by ID. It ignores their other settings, which may be those of a later version.
func AppliedClaims(apps *applied.Apps) (map[string]tenancy.Claim, error) {
	var list []struct {
		ID, Account string
		Keys        []struct{ Key string }
	}
	if err := json.Unmarshal(apps.Apps, &list); err != nil {
		return nil, err
	}
	claims := make(map[string]tenancy.Claim, len(list))
	for _, entry := range list {
		app := config.App{Account: entry.Account}
		for _, k := range entry.Keys {
			app.Keys = append(app.Keys, config.Key{Key: k.Key})
		}
		claim := claimOf(&app)
		claim.File = apps.Digest
		claims[entry.ID] = claim
	}
	return claims, nil
}

// NodesWithOtherApps returns the core members, including dead ones, that may serve other apps than those in this node's file.
func (c *Catalog) NodesWithOtherApps() []string {
	s, _ := c.Applied.State() // Files reports the error
	return s.Replaced(c.env.NodeID, "", c.allCoreNodes())
}

// updateIncarnations withholds or releases the apps whose records have changed.
func (r *Reconciler) updateIncarnations(changes tables.Changes) {
	changed := r.cfg.Catalog.Incarnations.Update(changes)
	if changes.Complete || r.cfg.Catalog.changesWithheld(changes.Written) {
		r.applyClusterApps()
	}
	// The record of a missing app decides whether the progress of its rules is kept, even if it does not reserve the ID yet.
	missing := slices.DeleteFunc(slices.Collect(changes.Keys), func(id string) bool { return r.cfg.Catalog.Apps.App(id).Exists() })
	if ids := distinct(slices.Concat(changed, missing)); len(ids) > 0 {
		r.updateRules(ids)
	}
	if len(changed) > 0 {
		r.cfg.Host.ReconfigureApps(changed) // the channels of a removed app close without a delay
	}
}

// changesWithheld reports whether one of the records withholds an app that is served, or releases one that is withheld. It waits for a
// configuration that is being resolved, because that may have read older records.
func (c *Catalog) changesWithheld(records []tables.Row) (found bool) {
	c.env.Live.Update(func(*config.Config) *config.Config {
		withheld := *c.withheld.Load()
		found = slices.ContainsFunc(records, func(row tables.Row) bool {
			if claim, ok := withheld[row.Key]; ok {
				return !c.Incarnations.Of(row.Key).Withholds(claim)
			}
			app := c.env.Live.AppIndex()[row.Key]
			return app != nil && c.Withholds(*app)
		})
		return nil
	})
	return found
}
