package centrifugotest

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/transport/centrifugo/configfile"
)

// Centrifugo can print all of its options with their defaults, as a file and as variables.
func TestEveryOptionOfCentrifugoIsKnown(t *testing.T) {
	needsCentrifugo(t)
	dir := t.TempDir()
	output := func(args ...string) []byte {
		cmd := exec.Command(*centrifugoBinary, args...)
		cmd.Dir = dir
		return must(cmd.Output())
	}
	sources := []configfile.Source{{Name: "config.json", Text: []byte("{}"), DotEnv: output("defaultenv")}}
	for _, name := range []string{"default.json", "default.yaml", "default.toml"} {
		output("defaultconfig", "--config", name)
		sources = append(sources, configfile.Source{Name: name, Text: must(os.ReadFile(filepath.Join(dir, name)))})
	}
	for _, src := range sources {
		r, err := configfile.Import(src, "app")
		if got, want := string(must(json.Marshal(r.Config))), `{"apps":[{"centrifugo":{`; err != nil || len(r.Warnings) > 0 || !strings.HasPrefix(got, want) {
			t.Errorf("%s: error %v, warnings %v, configuration %s", src.Name, err, r.Warnings, got)
		}
	}
	for line := range strings.Lines(string(sources[0].DotEnv)) {
		name, _, _ := strings.Cut(line, "=")
		r, _ := configfile.Import(configfile.Source{Name: "config.json", Text: []byte(`{"client": {}}`), Environ: []string{name + "=1"}}, "app")
		if len(r.Warnings) > 0 && strings.Contains(r.Warnings[0].Text, "unknown") {
			t.Errorf("%s is unknown; convert it, or add it to the table in configfile/classify.go", name)
		}
	}
}
