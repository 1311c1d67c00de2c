// Package authority keeps what the cluster has agreed on about credentials: apps made at run time, revoked tokens and used
// nonces, all of them rows of the partition log. It implements rest.Authority, and applies the rows to the node's auth.Keys.
//
//   - authority.go: writing: nonces, revocations, apps.
//   - catalog.go: applying: the apps as the log has them.
//   - directory.go: the apps in order, and by account.
//   - present.go: members that an app was made with.
package authority

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
)

// The tables of the partition log that hold credentials.
const (
	TableApps        = "apps"        // app id → auth.App as JSON
	TableRevocations = "revocations" // key name, target and times → auth.Revocation as JSON
	TableNonces      = "nonces"      // key name and hash of the timestamp and nonce → who claimed it
)

// DefaultAccount is the account of apps that name none.
const DefaultAccount = "default"

// revocationLeeway is how much longer than the tokens it ends a revocation is kept: clocks of nodes differ.
const revocationLeeway = 5 * time.Minute

// Config is what an Authority is made of.
type Config struct {
	Log  tables.Log
	Keys *auth.Keys // follow the log
	// Static are the keys of the configuration, Accounts the account of each of its apps.
	Static   []auth.Key
	Accounts map[string]string
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	// Namespace reads a namespace of an app in the log.
	Namespace func(auth.Namespace) (Namespace, error)
	// LimitNewApp sets the limits of an app that was just created.
	LimitNewApp func(ctx context.Context, app string) error
	// UnlimitApp removes the limits of an app that was just deleted.
	UnlimitApp func(ctx context.Context, app string) error
	// BeginRemoval commits the removal of an app's data before the app is deleted. It may be nil.
	BeginRemoval func(ctx context.Context, app string) error
	// FormerAccount returns the account of an app that no longer exists, or "". It may be nil.
	FormerAccount func(app string) string
	// Suspended reports whether all apps of an account are disabled. Call RefreshKeys when its result changes. It may be nil.
	Suspended func(account string) bool
	// Gateway is called when an app is created or deleted.
	Gateway func() Gateway
	// Changed is called when all apps have been replaced, and their keys and namespaces are in effect.
	Changed func()
	// Updated is called instead of Changed when only some rows were applied. The maps have only the apps of those rows.
	Updated func(before, now map[string]auth.App)
	Logger  *slog.Logger
}

// Authority is safe for concurrent use, except its Apply and Update methods, which are called one at a time.
type Authority struct {
	c          Config
	configured atomic.Pointer[configured]
	catalog    atomic.Pointer[catalog]
	revision   atomic.Uint64
	directory  directoryWriter

	revocations tables.Copy[auth.Revocation]
	blocks      tables.Copy[auth.Block]
}

// configured is what the configuration says of apps.
type configured struct {
	keys     map[string][]auth.Key // by app
	accounts map[string]string     // by app
	adopts   bool                  // apps that operators have made become part of those of the same id
}

// New makes an Authority that has applied nothing of the log.
func New(c Config) *Authority {
	a := &Authority{c: c}
	a.catalog.Store(&catalog{})
	a.Reload(c.Static, c.Accounts, false)
	return a
}

// Reload replaces Config.Static and Config.Accounts. With adopts, what operators have made under the id of an app of the configuration
// stays in force beside it; else it is left out. It takes full effect when ApplyApps is called next.
func (a *Authority) Reload(keys []auth.Key, accounts map[string]string, adopts bool) {
	a.configured.Store(&configured{auth.KeysByApp(keys), accounts, adopts})
	a.listAll()
	a.revision.Add(1)
}

// ClaimNonce implements rest.Authority.
func (a *Authority) ClaimNonce(ctx context.Context, keyName, nonce, timestamp string, until time.Time) (bool, error) {
	// Earlier releases claim the nonce alone. During an upgrade, their claims count for every timestamp.
	if _, claimed := a.c.Log.Row(TableNonces, nonceKey(keyName, nonce)); claimed {
		return false, nil
	}
	claim := make([]byte, 8) // distinguishes a retried claim from another one
	rand.Read(claim)
	_, err := a.c.Log.Put(ctx, tables.Put{
		Table: TableNonces, Key: nonceKey(keyName, timestamp+"\n"+nonce), Value: claim, IfAbsent: true, ExpireMs: until.UnixMilli(),
		NoWait: true, // the commit decides; nobody reads the row here
	})
	if errors.Is(err, tables.ErrExists) {
		return false, nil
	}
	return err == nil, err
}

func nonceKey(keyName, text string) string {
	hash := sha256.Sum256([]byte(text))
	return keyName + " " + string(hash[:16])
}

// Revoke implements rest.Authority.
func (a *Authority) Revoke(ctx context.Context, list []auth.Revocation) error {
	var newest uint64
	for _, r := range list {
		value, err := json.Marshal(r)
		if err != nil {
			return err
		}
		// Each revocation has a row of its own, and of several for one token the earliest applies: to repeat one, with time to renew,
		// must not extend tokens that have ended. Rows of earlier versions lack the time from which they apply in their key.
		hash := sha256.Sum256([]byte(r.Target))
		version, err := a.c.Log.Put(ctx, tables.Put{
			Table: TableRevocations, Key: fmt.Sprintf("%s %s %d %d", r.KeyName, hex.EncodeToString(hash[:16]), r.IssuedBeforeMs, r.AppliesAtMs), Value: value,
			ExpireMs: time.UnixMilli(r.IssuedBeforeMs).Add(auth.RevocableTTLMax + revocationLeeway).UnixMilli(),
		})
		if err != nil {
			return err
		}
		newest = max(newest, version)
	}
	return a.c.Spread(ctx, TableRevocations, newest)
}

// CreateApp implements rest.Authority.
func (a *Authority) CreateApp(ctx context.Context, app *auth.App, fixtures []auth.ChannelFixture) error {
	value, err := json.Marshal(app)
	if err != nil {
		return err
	}
	version, err := a.c.Log.Put(ctx, tables.Put{Table: TableApps, Key: app.ID, Value: value, IfAbsent: true})
	if err != nil {
		return err
	}
	if err := a.c.LimitNewApp(ctx, app.ID); err != nil {
		return err
	}
	if err := a.c.Spread(ctx, TableApps, version); err != nil {
		return err
	}
	a.present(ctx, app.ID, fixtures)
	return nil
}

// DeleteApp implements rest.Authority.
func (a *Authority) DeleteApp(ctx context.Context, id string) error {
	if _, ok := a.c.Log.Row(TableApps, id); !ok {
		return auth.ErrNotProvisioned
	}
	if a.c.BeginRemoval != nil {
		if err := a.c.BeginRemoval(ctx, id); err != nil {
			return err
		}
	}
	version, err := a.c.Log.Delete(ctx, TableApps, id)
	if err != nil {
		return err
	}
	a.c.Gateway().Absent(id)
	if err := a.c.UnlimitApp(ctx, id); err != nil {
		return err
	}
	return a.c.Spread(ctx, TableApps, version)
}
