// Package apps decides which apps are in effect on a node, and applies changes of them to the other components. An app comes from the
// node's file, from a file that was applied to the whole cluster, or from the control API.
package apps

import (
	"context"
	"encoding/json"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"innkeeper/archive/stored"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control/accounts"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// CatalogConfig holds the dependencies of a Catalog.
type CatalogConfig struct {
	View     *clusterview.View
	Messages *stored.Messages
	// AppliesFile is false on a node that never applies its file to the cluster. It uses the file only while no other has been applied.
	AppliesFile bool
}

// Catalog knows the apps and their keys. Most components read it, and the Reconciler passes its changes on to them, so Bind must be called
// before the cluster starts.
type Catalog struct {
	Keys      *auth.Keys
	Authority *authority.Authority
	Applied   *applied.Keeper
	// Incarnations has the record of each app ID.
	Incarnations *tenancy.Records
	// Accounts has the record of each account ID.
	Accounts *accounts.Records
	// Dialects has the sections that the Reconciler has passed to the dialects.
	Dialects terms.DialectIndex

	env        *component.Env
	cfg        CatalogConfig
	initial    *config.Config // when the Catalog was created; the Reconciler applies every later one
	adopts     atomic.Bool
	withheld   atomic.Pointer[map[string]tenancy.Claim] // by app ID
	reconciler *Reconciler
	tenancy    *tenancy.Service
}

// NewCatalog returns a Catalog with the apps of the configuration in effect.
func NewCatalog(env *component.Env, cfg CatalogConfig) (*Catalog, error) {
	view, initial := cfg.View, env.Live.Load()
	configured := initial.Apps
	static, err := terms.Keys(configured)
	if err != nil {
		return nil, err
	}
	c := &Catalog{Keys: auth.NewKeys(static), Incarnations: &tenancy.Records{}, Accounts: &accounts.Records{}, env: env, cfg: cfg, initial: initial}
	c.withheld.Store(new(map[string]tenancy.Claim))
	c.Keys.Clock = view.Clock
	c.loadIssuers(configured)
	c.Authority = authority.New(authority.Config{
		Log: view.Log, Keys: c.Keys, Static: static, Accounts: terms.Accounts(configured), Spread: view.Tables.Spread, Logger: env.Logger,
		Namespace: c.readNamespace, LimitNewApp: c.limitNewApp, UnlimitApp: c.unlimitApp, Gateway: c.gateway, Changed: c.storedAppsChanged,
		Updated:      func(before, now map[string]auth.App) { c.reconciler.updateStoredApps(before, now) },
		Suspended:    c.suspended,
		BeginRemoval: c.beginRemoval, FormerAccount: func(app string) string { return c.Incarnations.Of(app).Account },
	})
	c.Applied = applied.New(applied.Config{
		Log: view.Log, Node: env.NodeID, Name: env.Name, Members: view.LiveCoreNodes, AllNodes: c.allCoreNodes, Features: view.Log,
		File: func() applied.File { return fileOf(env.Live.FileApps()) }, Spread: view.Tables.Spread, Clock: view.Clock, Logger: env.Logger,
		LastFile: func() applied.File { return fileOf(env.Live.LastFileApps()) },
	})
	return c, nil
}

// Bind completes the Catalog.
func (c *Catalog) Bind(r *Reconciler) { c.reconciler = r }

func (c *Catalog) limitNewApp(ctx context.Context, app string) error {
	return c.reconciler.cfg.Limits.LimitNewApp(ctx, app)
}

func (c *Catalog) unlimitApp(ctx context.Context, app string) error {
	return c.reconciler.cfg.Limits.UnlimitApp(ctx, app)
}

func (c *Catalog) gateway() authority.Gateway { return c.reconciler.cfg.Gateway.Channels() }

func (c *Catalog) storedAppsChanged() { c.reconciler.applyStoredApps() }

// DialectApp returns an app with the dialect sections that are in effect. The error reports those that cannot be decoded.
func (c *Catalog) DialectApp(id string) (terms.DialectApp, error) {
	stored, _ := c.Authority.App(id)
	stored.Disabled = stored.Disabled || c.suspended(c.Authority.AccountOf(id))
	return terms.DialectAppOf(c.env.Live.AppIndex(), id, stored)
}

func (c *Catalog) readNamespace(n auth.Namespace) (authority.Namespace, error) {
	namespace, err := terms.Namespace(n)
	overrides := terms.Overrides(namespace)
	c.cfg.Messages.Prepare(terms.Persist(overrides))
	return overrides, err
}

func (c *Catalog) loadIssuers(apps []config.App) {
	c.Keys.ReplaceIssuers(c.env.Live.LoadIssuers(apps, c.env.Logger))
}

// allCoreNodes includes dead members.
func (c *Catalog) allCoreNodes() (nodes []string) {
	for _, m := range c.cfg.View.CoreMembers() {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

func fileOf(apps []config.App) applied.File {
	return applied.File{Digest: config.AppsDigest(apps), Apps: func() (json.RawMessage, error) { return json.Marshal(config.AppRecords(apps)) }}
}

// AppsAfter yields the IDs of the apps in order, from the first that is greater than after.
func (c *Catalog) AppsAfter(after string) iter.Seq[string] {
	return c.Authority.Directory().Apps(after)
}

// Adopts reports whether the apps of files include what the control API has created under the same IDs.
func (c *Catalog) Adopts() bool { return c.adopts.Load() }

// Resolve returns the apps that are in effect if this node's file has the given ones. Call it from within liveconfig.Store.Update.
func (c *Catalog) Resolve(file []config.App) []config.App {
	s, err := c.Applied.State()
	self, own := c.env.NodeID, fileOf(file)
	if err == nil {
		c.adopts.Store(s.Apps != nil || s.Changed(self, own.Digest))
	}
	if err == nil && s.Own(self, own.Digest) && !c.Applied.Rejects(s, own) && (c.cfg.AppliesFile || s.Apps == nil) {
		return c.withoutWithheld(c.env.Live.LastFileApps()) // a file that has lost its apps removes none
	}
	var apps []config.App
	if err == nil {
		apps, err = terms.Applied(s.Apps.Apps)
	}
	if err != nil {
		c.env.Logger.Error("cannot read the cluster's apps; keeping the current ones. Upgrade this node if others run a later version", "err", err)
		return c.env.Live.Apps()
	}
	c.disableUnreadableKeys(apps)
	return c.withoutWithheld(apps)
}

// disableUnreadableKeys empties each capability that cannot be parsed, such as one from a later version. Otherwise a single key would
// make the node reject all applied apps.
func (c *Catalog) disableUnreadableKeys(apps []config.App) {
	for i := range apps {
		for k := range apps[i].Keys {
			key := &apps[i].Keys[k]
			if _, err := auth.ParseCapability(key.Capability); err != nil {
				name, _, _ := strings.Cut(key.Key, ":")
				c.env.Logger.Error("key allows nothing: its capability in the applied configuration cannot be read", "key", name, "err", err)
				key.Capability = map[string][]string{}
			}
		}
	}
}

// refresh resolves the apps again, and reports whether the result differs.
func (c *Catalog) refresh() (changed bool) {
	c.env.Live.Update(func(current *config.Config) *config.Config {
		adopted, next := c.Adopts(), *current
		if next.Apps = c.Resolve(c.env.Live.FileApps()); reflect.DeepEqual(current.Apps, next.Apps) {
			changed = adopted != c.Adopts()
			return nil
		}
		changed = true
		c.env.Logger.Info("the cluster's apps have changed", "changed", strings.Join(config.Changes(*current, next), ", "))
		return &next
	})
	return changed
}

// DifferingFiles returns the nodes whose files have other apps than those in effect.
func (c *Catalog) DifferingFiles() []string {
	s, err := c.Applied.State()
	if err != nil {
		return nil
	}
	return slices.Clip(s.Differ(c.cfg.View.LiveCoreNodes()))
}

// StaleFiles returns the nodes whose files are ignored because other apps were applied to the whole cluster.
func (c *Catalog) StaleFiles() []string {
	if s, err := c.Applied.State(); err == nil && s.Apps != nil {
		return s.Differ(c.cfg.View.LiveCoreNodes())
	}
	return nil
}

// FileStale reports whether this node is among StaleFiles.
func (c *Catalog) FileStale() bool { return slices.Contains(c.StaleFiles(), c.env.NodeID) }
