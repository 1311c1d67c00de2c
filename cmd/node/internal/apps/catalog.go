package apps

import (
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/billing/accounts"
)

// CatalogConfig holds the dependencies of a Catalog.
type CatalogConfig struct {
	View      *clusterview.View
	Takeovers *Takeovers // the observer of View.Store
	// AppliesFile is false on a node that never applies its file to the cluster. It uses the file only while no other has been applied.
	AppliesFile bool
}

// Catalog knows the apps and their keys. Most components read it, and the Reconciler passes its changes on to them.
type Catalog struct {
	Apps      *Index
	Keys      *auth.Keys
	Authority *authority.Authority
	Applied   *applied.Keeper
	// Incarnations has the record of each app ID.
	Incarnations *tenancy.Records
	// Accounts has the record of each account ID.
	Accounts *accounts.Records

	env      *component.Env
	cfg      CatalogConfig
	initial  *config.Config // when the Catalog was created; the Reconciler applies every later one
	adopts   atomic.Bool
	replaced atomic.Pointer[applied.Apps]             // the committed apps, while this node uses a changed file instead
	withheld atomic.Pointer[map[string]tenancy.Claim] // by app ID
	tenancy  *tenancy.Service
	served   fileInEffect // from which Apps was resolved; only its writer uses it
}

// NewCatalog returns a Catalog with the apps of the configuration in effect.
func NewCatalog(env *component.Env, cfg CatalogConfig) (*Catalog, error) {
	view, initial := cfg.View, env.Live.Load()
	configured := initial.Apps
	if err := terms.CheckKeys(configured); err != nil {
		return nil, err
	}
	c := &Catalog{Keys: auth.NewKeys(nil), Incarnations: &tenancy.Records{}, Accounts: &accounts.Records{}, env: env, cfg: cfg, initial: initial}
	c.withheld.Store(new(map[string]tenancy.Claim))
	c.Keys.Clock = view.Clock
	c.loadIssuers(configured)
	c.Authority = authority.New(authority.Config{Log: view.Log, Keys: c.Keys, Spread: view.Tables.Spread, Logger: env.Logger})
	c.Apps = newIndex(c.Keys, c.Incarnations, env.Logger)
	c.Apps.publish(c.resolveRows(tables.Changes{Complete: true}))
	c.Applied = applied.New(applied.Config{
		Log: view.Log, Node: env.NodeID, Name: env.Name, Members: view.LiveCoreNodes, AllNodes: c.allCoreNodes,
		File: func() applied.File { return c.fileOf(env.Live.FileApps()) }, Spread: view.Tables.Spread, Clock: view.Clock, Logger: env.Logger,
		LastFile: func() applied.File { return c.fileOf(env.Live.LastFileApps()) }, Supersede: c.supersede, Reread: c.rereadFile,
		Disk: diskOf(env), Founder: view.Cluster.Founder,
	})
	return c, nil
}

// fileInEffect is the part of the sources that all apps share.
type fileInEffect struct {
	config *config.Config
	apps   terms.AppIndex
	adopts bool
	// The committed apps that a changed file replaces on this node. What they have taken over may not have been deleted yet.
	replaced     *applied.Apps
	replacedApps terms.AppIndex
}

func (c *Catalog) currentFile() (f fileInEffect) {
	c.env.Live.Update(func(current *config.Config) *config.Config { // these change together
		f = fileInEffect{config: current, apps: c.env.Live.AppIndex(), adopts: c.Adopts(), replaced: c.replaced.Load()}
		return nil
	})
	if f.replaced != nil {
		apps, _ := terms.Applied(f.replaced.Apps) // see Takeovers.servedEntry
		f.replacedApps = terms.Index(slices.DeleteFunc(apps, c.Withholds))
	}
	return f
}

// outdated reports whether Apps was resolved from another file than the current one. Only its writer may call it.
func (c *Catalog) outdated() bool {
	return c.served.config != c.env.Live.Load() || c.served.replaced != c.replaced.Load()
}

// Suspended reports whether an account is suspended.
func (c *Catalog) Suspended(account string) bool {
	return c.Accounts.Of(account).State == accounts.Suspended
}

// Disabled reports whether an app itself is disabled, whatever the state of its account is.
func (c *Catalog) Disabled(app string) bool {
	row := c.Apps.App(app).Row
	return row != nil && row.Disabled
}

// sources decodes an app's row, which is nil if there is none. After an error, the result has no row.
func (c *Catalog) sources(f fileInEffect, id string, row []byte) (definition.Sources, error) {
	revoked, _ := c.cfg.View.Log.Row(definition.RevokedTable, id)
	revocations, err := definition.ReadRevocations(revoked.Value)
	if err != nil { // any secret could be revoked, so the app is not served
		return definition.Sources{ID: id}, fmt.Errorf("app %q: %w", id, err)
	}
	s := definition.Sources{ID: id, File: f.apps[id], Revocations: revocations, Adopts: f.adopts, Suspended: c.Suspended}
	if row == nil {
		return s, nil
	}
	var decoded auth.App
	if err := json.Unmarshal(row, &decoded); err != nil {
		return s, fmt.Errorf("the row of app %q cannot be read: %w", id, err)
	}
	s.Row, _ = definition.Supersede(&decoded, f.replacedApps[id])
	return s, nil
}

// Sources returns the latest sources of an app, which may be ahead of Apps, and the version of its row, or 0.
func (c *Catalog) Sources(id string) (s definition.Sources, version uint64, err error) {
	row, _ := c.cfg.View.Log.Row(authority.TableApps, id)
	s, err = c.sources(c.currentFile(), id, row.Value)
	return s, row.Version, err
}

// resolveRows resolves the apps whose rows have changed. If the changes are complete, it resolves all apps with the current file. The file's
// apps then come first and in its order, which the status shows.
func (c *Catalog) resolveRows(changes tables.Changes) (list []*definition.App) {
	var ids []string
	if changes.Complete {
		c.served = c.currentFile()
		c.Apps.hasFileApps.Store(len(c.served.apps) > 0)
		ids = slices.AppendSeq(idsOf(c.served.config.Apps), c.AppsAfter(""))
	}
	rows := make(map[string][]byte, len(changes.Written))
	for _, row := range changes.Written {
		rows[row.Key] = row.Value
	}
	for _, id := range distinct(slices.AppendSeq(ids, changes.Keys)) {
		s, err := c.sources(c.served, id, rows[id])
		if err != nil {
			c.env.Logger.Error("app ignored: its entry in the log cannot be read", "app", id, "err", err)
		}
		app := definition.Resolve(s)
		if s.Row != nil && !app.Stored {
			c.env.Logger.Warn("ignoring an app's entries in the partition log: the app was not created at run time, or is also defined in the configuration", "app", id)
		}
		list = append(list, app)
	}
	return list
}

func idsOf(apps []config.App) (ids []string) {
	for i := range apps {
		ids = append(ids, apps[i].ID)
	}
	return ids
}

// distinct removes repeated IDs, and keeps the order.
func distinct(ids []string) []string {
	seen := make(map[string]bool, len(ids))
	return slices.DeleteFunc(ids, func(id string) bool {
		repeated := seen[id]
		seen[id] = true
		return repeated
	})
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

func (c *Catalog) fileOf(apps []config.App) applied.File {
	records := func() (json.RawMessage, error) { return json.Marshal(config.AppRecords(apps)) }
	return applied.File{Digest: c.env.Live.Digest(apps), Apps: records, DigestOf: config.RecordsDigest}
}

// rereadFile implements applied.Config.Reread.
func (c *Catalog) rereadFile() (digest string, adopt func(first func())) {
	if c.env.ReadApps == nil {
		return "", nil
	}
	loaded := c.env.Live.Digest(c.env.Live.FileApps())
	apps, err := c.env.ReadApps()
	if err != nil {
		c.env.Logger.Debug("the configuration file cannot be compared with the applied apps", "err", err)
		return "", nil
	}
	return c.env.Live.Digest(apps), func(first func()) {
		c.env.Live.Update(func(*config.Config) *config.Config {
			if reloaded := c.env.Live.Digest(c.env.Live.FileApps()) != loaded; !reloaded {
				first()
				c.env.Live.SetFileApps(apps)
			}
			return nil // the same apps stay in effect
		})
	}
}

// AppsAfter yields the IDs of the apps in order, from the first that is greater than after.
func (c *Catalog) AppsAfter(after string) iter.Seq[string] {
	return c.Apps.Directory().Apps(after)
}

// Adopts reports whether the apps of files include what the control API has created under the same IDs.
func (c *Catalog) Adopts() bool { return c.adopts.Load() }

// FileCommittedMs returns the cluster time at which the apps in effect were committed. It is 0 while this node uses its own file.
func (c *Catalog) FileCommittedMs() int64 {
	if c.replaced.Load() != nil { // read before the state, which a commit changes first
		return 0
	}
	if s, err := c.Applied.State(); err == nil && s.Apps != nil {
		return s.Apps.TimeMs
	}
	return 0
}

// Resolve returns the apps that are in effect if this node's file has the given ones. Call it from within liveconfig.Store.Update.
func (c *Catalog) Resolve(file []config.App) []config.App {
	s, err := c.Applied.State()
	self := c.env.NodeID
	own := s.AsRecorded(self, c.fileOf(file))
	if err == nil {
		c.adopts.Store(s.Apps != nil || s.Changed(self, own.Digest))
	}
	if err == nil && s.Own(self, own.Digest) && !c.Applied.Rejects(s, own) && (c.cfg.AppliesFile || s.Apps == nil) {
		c.replaced.Store(s.Apps)
		return c.withoutWithheld(c.env.Live.LastFileApps()) // a file that has lost its apps removes none
	}
	c.replaced.Store(nil)
	var apps []config.App
	if err == nil {
		apps, err = terms.Applied(s.Apps.Apps)
	}
	if err != nil {
		c.env.Logger.Error("cannot read the cluster's apps; keeping the current ones. Upgrade this node if others run a later version", "err", err)
		return c.env.Live.Apps()
	}
	return c.withoutWithheld(apps)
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
	s, _ := c.Applied.State() // an unreadable state has no files
	return slices.Clip(s.Differ(c.cfg.View.LiveCoreNodes()))
}

// StaleFiles returns the nodes whose files are ignored because other apps were applied to the whole cluster.
func (c *Catalog) StaleFiles() []string {
	if s, err := c.Applied.State(); err == nil && s.Apps != nil {
		return s.Differ(c.cfg.View.LiveCoreNodes())
	}
	return nil
}

// FilesIgnored reports whether the running nodes have apps in their files, but none has those in effect.
func (c *Catalog) FilesIgnored() bool {
	s, _ := c.Applied.State() // an unreadable state has no files
	return s.Ignored(c.cfg.View.LiveCoreNodes())
}

// WaitingFiles returns the nodes among StaleFiles whose files take effect when the other running nodes have them too.
func (c *Catalog) WaitingFiles() []string {
	s, _ := c.Applied.State() // an unreadable state has no files
	return s.Waiting(c.cfg.View.LiveCoreNodes())
}

// WouldIgnoreFiles predicts FilesIgnored for the time after apps with a digest are applied. Of the files that were edited but not
// reloaded, it knows only this node's.
func (c *Catalog) WouldIgnoreFiles(digest string) bool {
	s, _ := c.Applied.State() // an unreadable state has no files
	s.Apps = &applied.Apps{Digest: digest}
	if !s.Ignored(c.cfg.View.LiveCoreNodes()) {
		return false
	}
	onDisk, _ := c.rereadFile()
	return onDisk == "" || onDisk != digest
}

// FileStale reports whether this node is among StaleFiles.
func (c *Catalog) FileStale() bool { return slices.Contains(c.StaleFiles(), c.env.NodeID) }

// decisionTimeout bounds how long IgnoresFile waits for the partition log. It is below the timeout of the CLI.
const decisionTimeout = 10 * time.Second

// IgnoresFile reports whether this node serves the cluster's apps instead of the different ones in its file. Unlike FileStale, it is
// current as soon as a reload returns.
func (c *Catalog) IgnoresFile() bool {
	if !c.servesOtherApps() {
		return false
	}
	if c.cfg.AppliesFile { // the file may still be applied, as when the previous reload has not been recorded yet
		c.Applied.AwaitReloads(decisionTimeout)
	}
	return c.servesOtherApps()
}

func (c *Catalog) servesOtherApps() bool {
	if c.replaced.Load() != nil { // first, because it is cleared after the file is committed
		return false
	}
	s, err := c.Applied.State()
	digest := c.env.Live.Digest(c.env.Live.FileApps())
	return err == nil && s.Apps != nil && digest != "" && digest != s.Apps.Digest
}
