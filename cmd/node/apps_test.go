package node

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/applied"
)

// withKey adds a key to the app of a configuration.
func withKey(c config.Config, key string) config.Config {
	c.Apps = slices.Clone(c.Apps)
	c.Apps[0].Keys = append(slices.Clone(c.Apps[0].Keys), config.Key{Key: key, Capability: map[string][]string{"*": {"*"}}})
	return c
}

// lets waits until a key opens a node, or does not any more.
func (r *running) lets(key string, in bool) {
	r.t.Helper()
	r.until("answer to "+key, func() bool {
		res, _ := request(r.t, http.MethodGet, "http://"+r.ClientAddr()+"/channels/x", key, "", nil)
		return (res.StatusCode == http.StatusOK) == in
	})
}

// differ waits until nodes are reported to have other apps in their files, or none are.
func (r *running) differ(nodes ...*running) {
	r.t.Helper()
	var want []string
	for _, n := range nodes {
		want = append(want, n.ID())
	}
	slices.Sort(want)
	r.until("report of other files", func() bool { return slices.Equal(r.Status().Differ, want) })
}

// TestAppsOfAFileReachAllNodes: a change of one file takes effect in the whole cluster, by a reload, a restart or the control API, and
// a file that has not changed does not undo it.
func TestAppsOfAFileReachAllNodes(t *testing.T) { simulate(t, testAppsOfAFileReachAllNodes) }

func testAppsOfAFileReachAllNodes(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir()}
	first := run(t, settings(dirs[0])).ready()
	old := joining(dirs[1], first)
	second := run(t, old).ready()
	first.differ()

	changed := withKey(first.cfg, "demo.new:secret")
	if paths, _, err := first.Reload(changed); err != nil || !slices.Equal(paths, []string{"apps[demo].keys"}) {
		t.Errorf("reload: %q, %v", paths, err)
	}
	second.lets("demo.new:secret", true)
	for _, r := range []*running{first, second} {
		r.differ(second)
	}

	second.cancel()
	if err := second.end(); err != nil {
		t.Fatal(err)
	}
	second = run(t, old).ready()
	second.lets("demo.new:secret", true)
	if _, restart, err := second.Reload(old); err != nil || len(restart) > 0 {
		t.Errorf("reload of a file that has not changed: needs a restart for %q, %v", restart, err)
	}
	second.lets("demo.new:secret", true)
	second.differ(second)
	second.cancel()
	if err := second.end(); err != nil {
		t.Fatal(err)
	}
	second = run(t, withKey(withKey(old, "demo.new:secret"), "demo.newer:secret")).ready()
	first.lets("demo.newer:secret", true)
	first.differ(first)

	body, err := json.Marshal(map[string]any{"apps": config.AppRecords(changed.Apps)})
	if err != nil {
		t.Fatal(err)
	}
	var got struct{ Changes []config.AppChange }
	want := []config.AppChange{{Op: "remove", App: "demo", Text: "key demo.newer:***  *: *"}}
	second.steer("POST", "/configuration/changes", string(body), http.StatusOK, &got)
	if !slices.Equal(got.Changes, want) {
		t.Errorf("changes: %+v", got.Changes)
	}
	second.lets("demo.newer:secret", true)
	second.steer("PUT", "/configuration", string(body), http.StatusOK, &got)
	for _, r := range []*running{first, second} {
		r.lets("demo.newer:secret", false)
		r.lets("demo.new:secret", true)
		r.differ(second)
	}
	second.says("PUT", "/configuration", `{"apps": []}`, http.StatusBadRequest, "would remove the only app", "removeAll")
	second.says("PUT", "/configuration", `{"apps": [{"id": "a", "keys": [{"key": "b.c:d"}]}]}`, http.StatusBadRequest, `belongs to the app "b"`)
}

// TestFileTakesInWhatWasMade: an app that the control API has made can be written into the file later, and taken out again; nobody is sent
// away.
func TestFileTakesInWhatWasMade(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Apps = nil
	r := run(t, cfg).ready()
	r.steer("POST", "/accounts/default/apps", `{"id": "demo"}`, http.StatusCreated, nil)
	var key struct{ Key string }
	r.steer("POST", "/apps/demo/keys", `{"id": "made", "capability": {"*": ["*"]}}`, http.StatusCreated, &key)
	r.lets(key.Key, true)
	c := r.connect("format=json&key=" + key.Key)
	c.attach("a")

	cfg.Apps = settings("").Apps
	if _, _, err := r.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	r.lets(rootKey, true)
	r.lets(key.Key, true)
	c.alive()
	var keys []struct{ ID, KeptIn string }
	eventually(t, "all keys are listed", func() bool {
		keys = nil
		r.steer("GET", "/apps/demo/keys", "", http.StatusOK, &keys)
		return len(keys) == 3
	})
	if keys[2].ID != "made" || keys[2].KeptIn != "log" {
		t.Errorf("keys: %+v", keys)
	}

	r.steer("PATCH", "/apps/demo/keys/made", `{"name": "Made"}`, http.StatusOK, nil) // notes that the file has the app
	cfg.Apps = []config.App{{ID: "other", Keys: []config.Key{{Key: "other.root:secret", Capability: map[string][]string{"*": {"*"}}}}}}
	var got struct{ Changes []config.AppChange }
	r.steer("POST", "/configuration/changes", string(jsonOf(t, map[string]any{"apps": config.AppRecords(cfg.Apps)})), http.StatusOK, &got)
	stays := config.AppChange{Op: "change", App: "demo", Text: "app demo  (created with the control API, so it is kept, with 1 key, 0 namespaces, 0 rules)"}
	if !slices.Contains(got.Changes, stays) {
		t.Errorf("changes: %+v", got.Changes)
	}
	if _, _, err := r.Reload(cfg); err != nil {
		t.Fatal(err)
	}
	r.lets(rootKey, false)
	r.lets(key.Key, true)
	r.steer("PATCH", "/apps/demo/keys/made", `{"name": "Mine"}`, http.StatusOK, nil)
	r.lets(key.Key, true)
}

// TestAppliedKeyThatCannotBeRead: of apps that a node of a later version has applied, this node takes all keys that it can read.
func TestAppliedKeyThatCannotBeRead(t *testing.T) {
	t.Parallel()
	r := run(t, settings(t.TempDir())).ready()
	next := withKey(withKey(r.cfg, "demo.new:secret"), "demo.later:secret")
	next.Apps[0].Keys[3].Capability = map[string][]string{"[later]*": {"*"}}
	err := r.boot.Load().catalog.Applied.Apply(t.Context(), applied.Apps{Digest: "later", By: "a later version", Apps: jsonOf(t, config.AppRecords(next.Apps))})
	if err != nil {
		t.Fatal(err)
	}
	r.lets("demo.new:secret", true)
	r.lets("demo.later:secret", false)
}

// TestApplyingTellsOfOtherFiles: while each node goes by its own file, applying one replaces what only others have.
func TestApplyingTellsOfOtherFiles(t *testing.T) { simulate(t, testApplyingTellsOfOtherFiles) }

func testApplyingTellsOfOtherFiles(t *testing.T) {
	cfgs := founders(t, 2) // only founders keep different files
	cfgs[1].Apps = append(cfgs[1].Apps, config.App{ID: "shop", Keys: []config.Key{{Key: "shop.web:secret", Capability: map[string][]string{"*": {"*"}}}}})
	nodes := start(t, cfgs...)
	first, second := nodes[0], nodes[1]
	body := string(jsonOf(t, map[string]any{"apps": config.AppRecords(first.cfg.Apps)}))
	var got struct{ Changes []config.AppChange }
	first.until("word of the other file", func() bool {
		first.steer("POST", "/configuration/changes", body, http.StatusOK, &got)
		return len(got.Changes) > 0
	})
	if len(got.Changes) != 1 || !strings.Contains(got.Changes[0].Text, "file of node "+second.ID()+" are replaced") {
		t.Errorf("changes: %+v", got.Changes)
	}
	second.lets("shop.web:secret", true)
}
