// Package authority keeps used nonces, revoked tokens and blocked users in the partition log, and applies them to the node's auth.Keys.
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
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	Logger *slog.Logger
}

// Authority is safe for concurrent use, except its Update methods, which are called one at a time.
type Authority struct {
	c Config

	revocations tables.Copy[auth.Revocation]
	blocks      tables.Copy[auth.Block]
}

// New makes an Authority that has applied nothing of the log.
func New(c Config) *Authority { return &Authority{c: c} }

// ClaimNonce implements rest.Authority.
func (a *Authority) ClaimNonce(ctx context.Context, keyName, nonce, timestamp string, until time.Time) (bool, error) {
	// A claim that was stored with the nonce alone counts for every timestamp until it expires.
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
