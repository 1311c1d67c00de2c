package authority_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"innkeeper/channel/frame"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

type world struct {
	*authority.Authority
	log     *tablestest.Log
	keys    *auth.Keys
	present []string // apps
	limited []string // likewise
	asked   int
}

func (w *world) Present(app, _ string, _ []frame.Member) { w.present = append(w.present, app) }

func (w *world) Absent(app string) {
	w.present = slices.DeleteFunc(w.present, func(a string) bool { return a == app })
}

// Presence has the members when it is asked for the second time.
func (w *world) Presence(context.Context, string, string, frame.PresenceQuery) (page frame.PresencePage, err error) {
	if w.asked++; w.asked > 1 {
		page.Members = make([]frame.Member, 1)
	}
	return page, nil
}

// newWorld has an authority on a log in memory. The configuration has the app demo.
func newWorld(t *testing.T) *world {
	w := &world{log: tablestest.New(), keys: auth.NewKeys(nil)}
	var follower *tables.Follower
	w.Authority = authority.New(authority.Config{
		Log: w.log, Keys: w.keys, Static: []auth.Key{{App: "demo", ID: "root", Secret: "s"}}, Accounts: map[string]string{"demo": "acme"},
		Spread: func(context.Context, string, uint64) error {
			follower.Update()
			return nil
		},
		Namespace: func(n auth.Namespace) (authority.Namespace, error) {
			if n.ID == "bad" {
				return authority.Namespace{}, errors.New("bad")
			}
			return authority.Namespace{Mutable: n.MutableMessages}, nil
		},
		LimitNewApp: func(_ context.Context, app string) error {
			w.limited = append(w.limited, app)
			return nil
		},
		UnlimitApp: func(_ context.Context, app string) error {
			w.limited = slices.DeleteFunc(w.limited, func(a string) bool { return a == app })
			return nil
		},
		Gateway: func() authority.Gateway { return w },
		Changed: func() {}, Updated: func(_, _ map[string]auth.App) {},
		Logger: slog.New(slog.DiscardHandler),
	})
	follower = tables.NewFollower(tables.FollowerConfig{Tables: w.log, Handlers: []tables.Handler{
		{Table: authority.TableApps, Update: w.UpdateApps}, {Table: authority.TableRevocations, Update: w.UpdateRevocations},
	}})
	return w
}

func TestAppsMadeAtRunTime(t *testing.T) {
	w := newWorld(t)
	app := &auth.App{
		ID: "shop", AccountID: "other", Managed: true, Keys: []auth.AppKey{{ID: "k", Secret: "s", Capability: `{"*":["*"]}`}},
		Namespaces: []auth.Namespace{{ID: "chat", MutableMessages: true}, {ID: "bad"}},
		Channels:   json.RawMessage(`[{"name":"lobby","presence":[{"clientId":"ada"}]}]`),
	}
	if err := w.CreateApp(t.Context(), app, []auth.ChannelFixture{{Name: "lobby", Members: []frame.Member{{ClientID: "ann"}}}}); err != nil {
		t.Fatal(err)
	}
	if _, ok := w.keys.Lookup("shop", "k"); !ok || !w.keys.HasApp("demo") || !slices.Equal(w.present, []string{"shop"}) {
		t.Errorf("the app's key is there: %v; present %q", ok, w.present)
	}
	if w.asked != 2 {
		t.Errorf("the app was made after %d questions for its members, want 2", w.asked)
	}
	if n, ok := w.Namespace("shop", "chat"); !ok || !n.Mutable {
		t.Errorf("namespace chat: %v %+v", ok, n)
	}
	if _, ok := w.Namespace("shop", "bad"); ok {
		t.Error("a namespace that cannot be read applies")
	}
	account := w.AccountOf
	if account("shop") != "other" || account("demo") != "acme" || account("none") != authority.DefaultAccount {
		t.Errorf("accounts are %q, %q, %q", account("shop"), account("demo"), account("none"))
	}
	if ids := w.IDs(); !slices.Equal(ids, []string{"demo", "shop"}) {
		t.Errorf("apps are %q", ids)
	}
	if err := w.DeleteApp(t.Context(), "demo"); !errors.Is(err, auth.ErrNotProvisioned) {
		t.Errorf("deleting an app of the configuration: %v", err)
	}
	if err := w.DeleteApp(t.Context(), "shop"); err != nil || w.keys.HasApp("shop") || len(w.present) > 0 || len(w.limited) > 0 {
		t.Errorf("deleted: %v; the app still has keys: %v, present %q, limited %q", err, w.keys.HasApp("shop"), w.present, w.limited)
	}
}

// An app that the log has as new and the configuration has as well is left out, and so is a row that cannot be read.
func TestRowsThatAreLeftOut(t *testing.T) {
	w := newWorld(t)
	twice, _ := json.Marshal(auth.App{ID: "demo", Keys: []auth.AppKey{{ID: "k", Secret: "s", Capability: `{"*":["*"]}`}}})
	w.ApplyApps([]tables.Row{{Key: "demo", Value: twice}, {Key: "junk", Value: []byte("{")}})
	if _, ok := w.keys.Lookup("demo", "k"); ok || len(w.Apps()) > 0 {
		t.Errorf("applied %v", w.Apps())
	}
}

// What operators have made stays while files come and go, whatever the last change noted of them; an addition to an app of a file goes with
// that. Until apps are applied to the whole cluster, nodes of the first release have to agree.
func TestAppsThatFilesHaveAsWell(t *testing.T) {
	for _, c := range []struct {
		name                                 string
		managed, extends, file, adopts, want bool
	}{
		{"made", true, false, false, true, true},
		{"made, and in the file", true, false, true, true, true},
		{"made, and no longer in the file", true, true, false, true, true},
		{"made, and no longer in the file of this node", true, true, false, false, false},
		{"made, and in the file of this node", true, false, true, false, false},
		{"made, and changed since the file of this node has it", true, true, true, false, true},
		{"added to one of the file", false, true, true, true, true},
		{"added to one that is no longer in the file", false, true, false, true, false},
	} {
		w := newWorld(t)
		accounts := map[string]string{}
		if c.file {
			accounts["shop"] = "acme"
		}
		w.Reload(nil, accounts, c.adopts)
		row, _ := json.Marshal(auth.App{ID: "shop", Managed: c.managed, Extends: c.extends, Keys: []auth.AppKey{{ID: "web", Secret: "s", Capability: `{"*":["*"]}`}}})
		w.ApplyApps([]tables.Row{{Key: "shop", Value: row}})
		if _, got := w.keys.Lookup("shop", "web"); got != c.want {
			t.Errorf("%s: its key opens %v, want %v", c.name, got, c.want)
		}
	}
}

// A key whose capability cannot be read allows nothing, and the other keys of its app work.
func TestKeyThatCannotBeRead(t *testing.T) {
	w := newWorld(t)
	shop, _ := json.Marshal(auth.App{ID: "shop", Managed: true, Keys: []auth.AppKey{
		{ID: "later", Secret: "s", Capability: `{"[later]*":["*"]}`}, {ID: "web", Secret: "s", Capability: `{"*":["*"]}`},
	}})
	w.ApplyApps([]tables.Row{{Key: "shop", Value: shop}})
	later, _ := w.keys.Lookup("shop", "later")
	if web, ok := w.keys.Lookup("shop", "web"); !ok || web.Capability.Empty() || !later.Capability.Empty() {
		t.Errorf("one key may do %v, the other %v", later.Capability, web.Capability)
	}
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

func TestUpdatesHaveTheEffectOfApplyingAllRows(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		updated, applied, log := newWorld(t), newWorld(t), tablestest.New()
		adopts, ids := rapid.Bool().Draw(r, "adopts"), []string{"demo", "shop"}
		for _, w := range []*world{updated, applied} {
			w.Reload([]auth.Key{{App: "demo", ID: "a", Secret: "file"}}, map[string]string{"demo": "acme"}, adopts)
			w.ApplyApps(nil)
		}
		describe := func(w *world) (text string) {
			for _, id := range ids {
				a, _ := w.keys.Lookup(id, "a")
				_, namespace := w.Namespace(id, "chat")
				text += fmt.Sprintln(a.Secret, w.keys.Refusal(id+".a"), w.keys.Refusal(id+".b"), len(w.keys.OfApp(id)), w.keys.HasApp(id), namespace, w.AccountOf(id))
			}
			for account := range w.Directory().Accounts("") {
				for id := range w.Directory().AppsOf(account, "") {
					if text += account + "/" + id + " "; w.AccountOf(id) != account {
						r.Fatalf("%s is listed under %s", id, account)
					}
				}
			}
			return text + fmt.Sprint(w.IDs(), w.Apps())
		}
		for step := range 10 {
			flag := func(name string) bool { return rapid.Bool().Draw(r, name) }
			app := auth.App{
				ID: rapid.SampledFrom(ids).Draw(r, "app"), AccountID: fmt.Sprint(step), Managed: flag("managed"), Extends: flag("extends"), Disabled: flag("disabled"),
				Keys: []auth.AppKey{{ID: rapid.SampledFrom([]string{"a", "b"}).Draw(r, "key"), Secret: fmt.Sprint(step), Capability: `{"*":["*"]}`}},
			}
			if flag("namespace") {
				app.Namespaces = []auth.Namespace{{ID: "chat"}}
			}
			value, _ := json.Marshal(app)
			if flag("remove") {
				log.Delete(t.Context(), authority.TableApps, app.ID)
			} else {
				log.Put(t.Context(), tables.Put{Table: authority.TableApps, Key: app.ID, Value: value})
			}
			changes, _ := log.ChangesAfter(authority.TableApps, uint64(step))
			rows, _ := log.Rows(authority.TableApps)
			updated.UpdateApps(changes)
			applied.ApplyApps(rows)
			if got, want := describe(updated), describe(applied); got != want {
				r.Fatalf("after the update:\n%s\nwant:\n%s", got, want)
			}
		}
	})
}
