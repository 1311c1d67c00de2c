package config

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNodeReadsOnlyTheFilesOfItsOwnApps(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	file := func(name, keyFile string) string {
		return write(name, fmt.Sprintf(`
node: {cluster_listen: "${file:%[1]s/address}:7900"}
cluster: {secrets: ["${file:%[1]s/cluster}"]}
apps: [{id: main, keys: [{key: "main.root:${file:%[1]s/%[2]s}", capability: {"*": ["*"]}}]}]`, dir, keyFile))
	}
	requests := map[string]any{}
	for _, name := range []string{"root", "cluster"} {
		partial, err := LoadPartialApps(nil, file("new.yaml", name), nil)
		if err != nil || partial == nil || len(partial.NodeFiles) != 1 {
			t.Fatalf("got %+v, %v", partial, err)
		}
		var request any
		text, _ := json.Marshal(AppRecords(partial.Apps))
		json.Unmarshal(text, &request)
		requests[name] = request
	}

	write("root", "the-secret\n")
	write("cluster", "not-for-apps")
	allowed := AppFiles(file("node.yaml", "root"), nil)
	resolved, err := ResolveNodeFiles(requests["root"], allowed)
	if err != nil {
		t.Fatal(err)
	}
	if apps, _, problems := ReadApps(resolved.([]any)); len(problems) > 0 || apps[0].Keys[0].Key != "main.root:the-secret" {
		t.Errorf("got %+v, %v", apps, problems)
	}
	if _, err := ResolveNodeFiles(requests["cluster"], allowed); err == nil || !strings.Contains(err.Error(), "do not refer to it") {
		t.Errorf("the node read a file that its apps do not refer to: %v", err)
	}

	if partial, err := LoadPartialApps(nil, filepath.Join(dir, "node.yaml"), nil); err != nil || partial == nil || len(partial.NodeFiles) != 0 {
		t.Errorf("with only a node setting's file missing, got %+v, %v", partial, err)
	}
	generated := write("generated.yaml", fmt.Sprintf(`apps: [{id: a, keys: [{key: "a.b:${generated:%s/new}"}]}]`, dir))
	if partial, err := LoadPartialApps(nil, generated, nil); err != nil || partial != nil {
		t.Errorf("a secret that can be generated counts as missing: %+v, %v", partial, err)
	}
}

func TestCentrifugoNumbersStayAsWritten(t *testing.T) {
	cfg, _, err := parse(nil, "a.yaml", []byte("node: {data_dir: d}\napps: [{id: a, centrifugo: {http_api: {key: 0123456}, client: {channel_limit: 1_000}}}]"), nil, nil)
	if err != nil || !strings.Contains(fmt.Sprint(cfg.Apps[0].Centrifugo), "key:0123456") {
		t.Errorf("got %v, %v", cfg.Apps, err)
	}
}

func TestHintPrefersTheSameSection(t *testing.T) {
	if got := nearest("cluster.secret", knownPaths()); got != "cluster.secrets" {
		t.Errorf("the hint for cluster.secret is %s", got)
	}
}
