// Package revocation keeps the blocked users and revoked tokens of Centrifugo apps in the partition log, so that they apply on all nodes
// and survive restarts.
package revocation

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/centrifugo/codes"
)

// Table holds one row per entry. The key is "APP DIGEST", where the digest covers the kind and the subject, and for token invalidations
// is followed by the value in hex. The value is the expiry and the issued-before time, in Unix seconds, as two big-endian int64.
const Table = "centrifugo-revocations"

// MaxEntries is how many entries one app can have.
const MaxEntries = 100_000

// Config connects a List to its node.
type Config struct {
	Log tables.Log
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	Now    func() time.Time
}

// List is safe for concurrent use. Expiry times are Unix seconds, and 0 means never.
type List struct {
	cfg  Config
	rows tables.Copy[entry] // used only by Update

	mu      sync.RWMutex
	entries map[string][]entry // by "APP DIGEST"
	counts  map[string]int     // by app
}

type entry struct{ expireAt, issuedBefore int64 }

// New returns an empty list.
func New(c Config) *List {
	return &List{cfg: c, entries: map[string][]entry{}, counts: map[string]int{}}
}

func blockKey(app, user string) string           { return key(app, "block", user) }
func tokenKey(app, id string) string             { return key(app, "token", id) }
func issuedKey(app, user, channel string) string { return key(app, "issued", user, channel) }

func key(app string, subject ...string) string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q", subject))
	return app + " " + hex.EncodeToString(digest[:16])
}

// Block refuses all connections of a user. It replaces an earlier block.
func (l *List) Block(ctx context.Context, app, user string, expireAt int64) error {
	return l.put(ctx, app, blockKey(app, user), entry{expireAt: expireAt})
}

// Unblock removes a user's block, if there is one.
func (l *List) Unblock(ctx context.Context, app, user string) error {
	version, err := l.cfg.Log.Delete(ctx, Table, blockKey(app, user))
	if err != nil {
		return err
	}
	return l.cfg.Spread(ctx, Table, version)
}

// RevokeToken refuses the token with a jti claim.
func (l *List) RevokeToken(ctx context.Context, app, id string, expireAt int64) error {
	return l.put(ctx, app, tokenKey(app, id), entry{expireAt: expireAt})
}

// InvalidateTokens refuses a user's tokens whose iat claim is before a time: the subscription tokens for channel, or the connection tokens
// if channel is empty. Each call adds an entry, so that a later call cannot make tokens valid again.
func (l *List) InvalidateTokens(ctx context.Context, app, user, channel string, issuedBefore, expireAt int64) error {
	e := entry{expireAt, issuedBefore}
	return l.put(ctx, app, issuedKey(app, user, channel)+" "+hex.EncodeToString(e.encode()), e)
}

func (e entry) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(e.expireAt)), uint64(e.issuedBefore))
}

func (l *List) put(ctx context.Context, app, key string, e entry) error {
	if e.expireAt < 0 || e.expireAt > math.MaxInt64/1000 {
		return codes.BadRequest
	}
	if l.isFull(app, key) {
		return codes.LimitExceeded
	}
	version, err := l.cfg.Log.Put(ctx, tables.Put{Table: Table, Key: key, Value: e.encode(), ExpireMs: e.expireAt * 1000})
	if err != nil {
		return err
	}
	return l.cfg.Spread(ctx, Table, version)
}

// isFull reports whether a new key would exceed MaxEntries. Expired rows stay until the next change of some table, so they are counted
// only if the app seems to be full.
func (l *List) isFull(app, key string) bool {
	l.mu.RLock()
	full := l.counts[app] >= MaxEntries && l.entries[key] == nil
	l.mu.RUnlock()
	return full && len(l.cfg.Log.Scan(Table, tables.Range{Prefix: app + " ", Limit: MaxEntries})) == MaxEntries
}

// Update applies changes of Table. Calls must not overlap.
func (l *List) Update(changes tables.Changes) {
	differences := l.rows.Update(changes, decode)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range differences {
		app, rest, _ := strings.Cut(d.Key, " ")
		digest, _, _ := strings.Cut(rest, " ")
		key := app + " " + digest
		list := l.entries[key]
		if d.Old != nil {
			i := slices.Index(list, *d.Old)
			list = slices.Delete(list, i, i+1)
		}
		if d.New != nil {
			list = append(list, *d.New)
		}
		if l.counts[app] += len(list) - len(l.entries[key]); l.counts[app] == 0 {
			delete(l.counts, app)
		}
		if l.entries[key] = list; len(list) == 0 {
			delete(l.entries, key)
		}
	}
}

func decode(row tables.Row) (entry, bool) {
	if len(row.Value) < 16 {
		return entry{}, false
	}
	return entry{int64(binary.BigEndian.Uint64(row.Value)), int64(binary.BigEndian.Uint64(row.Value[8:]))}, true
}

// Check returns the disconnect for a blocked user or a revoked token, or nil. channel is empty for a connection, and otherwise names the
// channel of a subscription token. tokenID and issuedAt are zero if the token lacks the claim. Check does not block.
func (l *List) Check(app, user, tokenID string, issuedAt int64, channel string) *codes.Disconnect {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.counts[app] == 0 {
		return nil
	}
	now := l.cfg.Now().Unix()
	has := func(key string, issuedAt int64) bool {
		for _, e := range l.entries[key] {
			if (e.expireAt == 0 || now < e.expireAt) && issuedAt < e.issuedBefore {
				return true
			}
		}
		return false
	}
	switch {
	case user != "" && has(blockKey(app, user), -1):
		return codes.DisconnectForce
	case tokenID != "" && has(tokenKey(app, tokenID), -1), issuedAt != 0 && has(issuedKey(app, user, channel), issuedAt):
		return codes.DisconnectExpired // SDKs then ask the backend for a new token.
	}
	return nil
}
