package mutant

import (
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCatalogResolvesPathsAndRejectsMistakes(t *testing.T) {
	read := func(text string) ([]Entry, error) {
		return ReadCatalog(fstest.MapFS{"a/b/testdata/bugs.yaml": {Data: []byte(text)}, "bin/x/testdata/bugs.yaml": {Data: []byte("?")}})
	}
	entries, err := read("- {name: n, file: x.go, old: o, new: p, run: TestX/sub, also: [{file: ../y.go, old: q}]}")
	if want := (Bug{{"a/b/x.go", "o", "p"}, {"a/y.go", "q", ""}}); err != nil || len(entries) != 1 || !reflect.DeepEqual(entries[0].Bug(), want) {
		t.Fatalf("read %+v, %v", entries, err)
	}
	if got := entries[0].Pattern(); got != "^TestX$/^sub$" {
		t.Errorf("the pattern is %s", got)
	}
	for text, want := range map[string]string{
		"- {name: n, file: x.go, old: o}":                      "needs name, file, old and run",
		"- {name: n, file: x.go, old: o, run: T, wants: G1}\n": "wants",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "a/b/testdata/bugs.yaml") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
