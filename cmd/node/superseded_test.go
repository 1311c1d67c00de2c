package node

import (
	"bytes"
	"net/http"
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/internal/testkit/faultfs"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/raftstore"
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

// A node of version 0.6 commits the next file without waiting for the deletion of what the previous one took over.
func TestKeyThatAnOlderNodeMovesAndRemovesDoesNotReturn(t *testing.T) {
	t.Parallel()
	log := newLogs()
	n, err := New(Options{Config: settings(t.TempDir()), Logger: log.logger(), MessageFS: faultfs.Spacious(), Level: raftstore.Level6})
	if err != nil {
		t.Fatal(err)
	}
	r := launch(t, n, log).ready()
	b := r.boot.Load()
	r.until("the first lease", b.view.Lease.CaughtUp)
	for _, id := range []string{"web", "mobile", "kept"} {
		r.steer("POST", "/apps/demo/keys", `{"id":"`+id+`"}`, http.StatusCreated, nil)
	}
	older := b.catalog.Applied.Config
	if err := older.Supersede(t.Context()); err != nil { // the node now knows that its replay has ended
		t.Fatal(err)
	}
	older.Supersede = nil
	for _, key := range []string{"demo.web:file", "demo.mobile:file", "demo.other:file"} {
		apps := withKey(r.cfg, key).Apps
		if err := applied.New(older).Apply(t.Context(), applied.Apps{Digest: config.AppsDigest(apps), Apps: jsonOf(t, config.AppRecords(apps))}); err != nil {
			t.Fatal(err)
		}
	}
	r.until("the deletion of the keys that the files took over", func() bool {
		app := b.catalog.Apps.App("demo")
		return app.Key("web") == nil && app.Key("mobile") == nil && app.Key("kept") != nil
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
