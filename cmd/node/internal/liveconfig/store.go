// Package liveconfig holds the configuration in effect, and the contents of the files that it names. Both outlive boots.
package liveconfig

import (
	"cmp"
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth/issuers"
)

// Store is safe for concurrent use.
type Store struct {
	log     *slog.Logger
	issuers *issuers.Keeper

	updating sync.Mutex
	current  atomic.Pointer[config.Config]
	index    atomic.Pointer[terms.AppIndex] // of current
	fileApps atomic.Pointer[[]config.App]
	lastApps atomic.Pointer[digestedApps]
	reload   atomic.Pointer[Reload]

	issuerFiles fileCache[issuerKey, issuers.Issuer]
	targetFiles fileCache[config.TLS, *tls.Config]
}

// digestedApps are the apps of a file with their digest, which is computed when it is first needed.
type digestedApps struct {
	apps   []config.App
	digest func() string
}

func digested(apps []config.App) *digestedApps {
	return &digestedApps{apps, sync.OnceValue(func() string { return config.AppsDigest(apps) })}
}

// New returns a Store in which cfg is in effect. The keeper fetches the public keys of token issuers.
func New(cfg *config.Config, keeper *issuers.Keeper, log *slog.Logger) *Store {
	s := &Store{log: log, issuers: keeper}
	s.set(cfg)
	s.fileApps.Store(&cfg.Apps)
	s.lastApps.Store(digested(cfg.Apps))
	return s
}

func (s *Store) set(cfg *config.Config) {
	s.index.Store(new(terms.Index(cfg.Apps)))
	s.current.Store(cfg)
}

// Load returns the configuration in effect, which includes reloaded settings and the apps that were applied to the whole cluster.
// The caller must not modify it.
func (s *Store) Load() *config.Config { return s.current.Load() }

// Apps returns the apps of the configuration in effect.
func (s *Store) Apps() []config.App { return s.Load().Apps }

// AppIndex returns the same apps by ID.
func (s *Store) AppIndex() terms.AppIndex { return *s.index.Load() }

// FileApps returns the apps in this node's own file, which may not be in effect.
func (s *Store) FileApps() []config.App { return *s.fileApps.Load() }

// SetFileApps records the apps of a reloaded file. Call it from within Update.
func (s *Store) SetFileApps(apps []config.App) {
	if s.fileApps.Store(&apps); len(apps) > 0 {
		s.lastApps.Store(digested(apps))
	}
}

// LastFileApps returns the apps of the latest file that had any.
func (s *Store) LastFileApps() []config.App { return s.lastApps.Load().apps }

// Digest returns config.AppsDigest. That encodes all apps, so the result for the slice of this node's file is kept.
func (s *Store) Digest(apps []config.App) string {
	last := s.lastApps.Load()
	sameSlice := len(apps) > 0 && len(apps) == len(last.apps) && &apps[0] == &last.apps[0]
	if sameSlice {
		return last.digest()
	}
	return config.AppsDigest(apps)
}

// Update replaces the configuration with the result of change, unless that is nil. Updates run one at a time.
func (s *Store) Update(change func(current *config.Config) *config.Config) {
	s.updating.Lock()
	defer s.updating.Unlock()
	if next := change(s.Load()); next != nil {
		s.set(next)
	}
}

// Reload is the outcome of a reload.
type Reload struct {
	Failed  bool
	Restart []string // the changed settings that wait for a restart
}

// SetLastReload records the outcome of a reload.
func (s *Store) SetLastReload(r Reload) { s.reload.Store(&r) }

// LastReload returns the latest outcome, or the zero value.
func (s *Store) LastReload() Reload { return *cmp.Or(s.reload.Load(), &Reload{}) }

// TargetTLS reads the TLS files of a rule's target. If they can no longer be read, it returns their previous contents.
func (s *Store) TargetTLS(files config.TLS) (*tls.Config, error) {
	c, err := files.Config()
	c, ok := s.targetFiles.latest(files, c, err)
	if !ok {
		return nil, err
	}
	if err != nil {
		s.log.Warn("the files of a rule's target cannot be read again; keeping the previous contents", "err", err)
	}
	return c, nil
}

// TargetCAFiles lists the CA files that TargetTLS has read, including those of rules that were created at run time.
func (s *Store) TargetCAFiles() (paths []string) {
	for files := range s.targetFiles.values.Range {
		if path := files.(config.TLS).CAFile; path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// fileCache keeps the last contents that were read from files, by the settings that name them.
type fileCache[K comparable, V any] struct{ values sync.Map }

// latest stores and returns v, or the previous value if reading failed with err. ok is false if there is none.
func (c *fileCache[K, V]) latest(key K, v V, err error) (_ V, ok bool) {
	if err == nil {
		c.values.Store(key, v)
		return v, true
	}
	if previous, found := c.values.Load(key); found {
		return previous.(V), true
	}
	return v, false
}

// retain deletes all other keys.
func (c *fileCache[K, V]) retain(keys map[K]bool) {
	for key := range c.values.Range {
		if !keys[key.(K)] {
			c.values.Delete(key)
		}
	}
}

// ChannelSettings holds the function that computes the settings of a channel. Set must be called before the first channel opens.
type ChannelSettings struct {
	of atomic.Pointer[func(app, name string) channel.Settings]
}

// Set replaces the function.
func (s *ChannelSettings) Set(of func(app, name string) channel.Settings) { s.of.Store(&of) }

// Of returns the settings of a channel. It never blocks.
func (s *ChannelSettings) Of(app, name string) channel.Settings { return (*s.of.Load())(app, name) }
