package node

import (
	"bytes"
	"net/http"
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// Earlier versions kept the stored copy of a key that an applied file had taken over.
func TestHiddenKeyOfAnEarlierVersionIsNeverServed(t *testing.T) {
	t.Parallel()
	r := run(t, settings(t.TempDir())).ready()
	b := r.boot.Load()
	r.steer("PUT", "/configuration", string(jsonOf(t, map[string]any{"apps": config.AppRecords(withKey(r.cfg, "demo.web:file").Apps)})), http.StatusOK, nil)
	row := auth.App{ID: "demo", Extends: true, Keys: []auth.AppKey{{ID: "web", Secret: "hidden", Capability: `{"*":["*"]}`}}}
	if _, err := b.view.Log.Put(t.Context(), tables.Put{Table: authority.TableApps, Key: "demo", Value: jsonOf(t, row)}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.Reload(withKey(r.cfg, "demo.other:secret")); err != nil {
		t.Fatal(err)
	}
	r.until("the deletion of both keys", func() bool {
		b.view.Tables.Reapply(authority.TableApps)
		key, found := b.catalog.Keys.Lookup("demo", "web")
		if key.Secret == "hidden" {
			t.Fatal("the hidden key is served")
		}
		stored, _ := b.view.Log.Row(authority.TableApps, "demo")
		return !found && !bytes.Contains(stored.Value, []byte("hidden"))
	})
}

// The second reload arrives after the node has committed the first file, and usually before it has recorded that file as its own.
func TestQuickRevertIsNotReportedAsIgnored(t *testing.T) {
	t.Parallel()
	r := run(t, settings(t.TempDir())).ready()
	keeper := r.boot.Load().catalog.Applied
	committed := func(cfg config.Config) bool {
		s, _ := keeper.State()
		return s.Apps != nil && s.Apps.Digest == config.AppsDigest(cfg.Apps)
	}
	edited := withKey(r.cfg, "demo.web:secret")
	for range 5 {
		if _, _, err := r.Reload(edited); err != nil {
			t.Fatal(err)
		}
		r.until("the commit", func() bool { return committed(edited) })
		if _, _, err := r.Reload(r.cfg); err != nil {
			t.Fatal(err)
		}
		if r.IgnoresFileApps() {
			t.Fatal("the reverted file is reported as ignored")
		}
		r.until("the revert", func() bool { return committed(r.cfg) })
	}
}
