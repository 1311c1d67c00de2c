package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeStartFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "innkeeper.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The control run only parses the YAML. A start once parsed it twice and copied all apps five times.
func TestStartDoesNotRepeatWorkForEachApp(t *testing.T) {
	var text strings.Builder
	text.WriteString("node: {data_dir: d}\napps:\n")
	for i := range 500 {
		fmt.Fprintf(&text, "- {id: app%d, keys: [{key: 'app%[1]d.root:a-secret-of-sufficient-length'}]}\n", i)
	}
	path := writeStartFile(t, text.String())
	parsing := testing.AllocsPerRun(1, func() { _, _ = parseDocument([]byte(text.String())) })
	starting := testing.AllocsPerRun(1, func() {
		if cfg, _, _, err := Start(path, nil, nil); err != nil || len(cfg.Apps) != 500 {
			t.Fatalf("got %d apps and %v", len(cfg.Apps), err)
		}
	})
	t.Logf("%.1f", starting/parsing)
	if starting > 7*parsing {
		t.Errorf("a start has %.0f allocations, and parsing its file %.0f", starting, parsing)
	}
}

func TestFirstStartReadsASecretThatALaterSettingGenerates(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	path := writeStartFile(t, fmt.Sprintf(`node: {data_dir: d}
apps: [{id: a, keys: [{key: 'a.first:${file:%s}'}, {key: 'a.second:${generated:%[1]s}'}]}]`, secret))
	cfg, made, _, err := Start(path, nil, nil)
	if err != nil || len(made) != 1 {
		t.Fatalf("generated %d secrets: %v", len(made), err)
	}
	if got, want := cfg.Apps[0].Keys[0].Key, "a.first:"+made[0].Secret; got != want {
		t.Errorf("got the key %q, want %q", got, want)
	}
}
