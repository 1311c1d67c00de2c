package authority_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

type world struct {
	*authority.Authority
	log  *tablestest.Log
	keys *auth.Keys
}

// newWorld has an authority on a log in memory.
func newWorld(t *testing.T) *world {
	w := &world{log: tablestest.New(), keys: auth.NewKeys(nil)}
	var follower *tables.Follower
	w.Authority = authority.New(authority.Config{
		Log: w.log, Keys: w.keys,
		Spread: func(context.Context, string, uint64) error {
			follower.Update()
			return nil
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	follower = tables.NewFollower(tables.FollowerConfig{Tables: w.log, Handlers: []tables.Handler{
		{Table: authority.TableRevocations, Update: w.UpdateRevocations},
	}})
	return w
}

func TestNonces(t *testing.T) {
	w := newWorld(t)
	until := time.Now().Add(time.Minute)
	earlier := sha256.Sum256([]byte("of an earlier release"))
	if _, err := w.log.Put(t.Context(), tables.Put{Table: authority.TableNonces, Key: "demo.root " + string(earlier[:16])}); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		nonce, timestamp string
		fresh            bool
	}{{"once", "1", true}, {"once", "1", false}, {"once", "2", true}, {"of an earlier release", "1", false}} {
		if ok, err := w.ClaimNonce(t.Context(), "demo.root", c.nonce, c.timestamp, until); ok != c.fresh || err != nil {
			t.Errorf("claim %d: %v %v, want %v", i, ok, err, c.fresh)
		}
	}
	w.log.Fail = func(string, string) error { return &tables.Unavailable{Err: errors.New("no leader")} }
	if ok, err := w.ClaimNonce(t.Context(), "demo.root", "another", "1", until); ok || err == nil {
		t.Errorf("claimed without a log: %v %v", ok, err)
	}
}

func TestRevocations(t *testing.T) {
	w := newWorld(t)
	now := time.Now()
	list := []auth.Revocation{{KeyName: "demo.root", Target: "clientId:ada", IssuedBeforeMs: now.UnixMilli()}}
	if err := w.Revoke(t.Context(), list); err != nil {
		t.Fatal(err)
	}
	rows, _ := w.log.Rows(authority.TableRevocations)
	var kept auth.Revocation
	if len(rows) != 1 || json.Unmarshal(rows[0].Value, &kept) != nil || kept != list[0] {
		t.Errorf("the log has %+v", rows)
	}
}

// A revocation that is repeated, with time to renew the token, does not revive a token that has ended, whatever version of the program
// wrote the first one.
func TestRepeatedRevocation(t *testing.T) {
	w := newWorld(t)
	now := time.Now().UnixMilli()
	first := auth.Revocation{KeyName: "demo.root", Target: "clientId:ada", IssuedBeforeMs: now - 60_000, AppliesAtMs: now - 30_000}
	again := first
	again.AppliesAtMs = now + 30_000
	ends := func() int64 {
		r, _ := w.keys.Revoked(&auth.Identity{KeyName: "demo.root", Token: &auth.Token{ClientID: "ada", IssuedMs: now - 120_000}})
		return r.AppliesAtMs
	}
	for _, r := range []auth.Revocation{first, again} {
		if err := w.Revoke(t.Context(), []auth.Revocation{r}); err != nil {
			t.Fatal(err)
		}
		if got := ends(); got != first.AppliesAtMs {
			t.Errorf("the token ends %d ms after the first revocation said", got-first.AppliesAtMs)
		}
	}

	w = newWorld(t)
	value, _ := json.Marshal(first)
	hash := sha256.Sum256([]byte(first.Target))
	key := fmt.Sprintf("%s %s %d", first.KeyName, hex.EncodeToString(hash[:16]), first.IssuedBeforeMs)
	if _, err := w.log.Put(t.Context(), tables.Put{Table: authority.TableRevocations, Key: key, Value: value}); err != nil {
		t.Fatal(err)
	}
	if err := w.Revoke(t.Context(), []auth.Revocation{again}); err != nil {
		t.Fatal(err)
	}
	if got := ends(); got != first.AppliesAtMs {
		t.Errorf("after a row of an earlier version the token ends %d ms late", got-first.AppliesAtMs)
	}
}
