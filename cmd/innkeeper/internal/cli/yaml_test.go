package cli

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestEscapedYAMLKeepsItsValue(t *testing.T) {
	want := map[string]string{"a\u202eb": "c\u009b\x7f", "lines": "d\u2066\ne\r", "word": "on"}
	var out bytes.Buffer
	if err := writeYAML(terminal.Env{Stdout: &out}.Escaped().Stdout, want); err != nil {
		t.Fatal(err)
	}
	var got map[string]string
	if err := yaml.Unmarshal(out.Bytes(), &got); err != nil || !maps.Equal(got, want) || strings.ContainsAny(out.String(), "\u202e\u2066\u009b\x7f") {
		t.Errorf("%q has the value %q: %v", &out, got, err)
	}
}
