package backend

import (
	"go/build"
	"strings"
	"testing"
)

// The release archive contains only this folder, and its go.mod has no requirements.
func TestOnlyTheStandardLibraryIsImported(t *testing.T) {
	p, err := build.ImportDir(".", 0)
	if err != nil || len(p.Imports) == 0 {
		t.Fatalf("cannot list the imports: %v", err)
	}
	for _, path := range p.Imports {
		if first, _, _ := strings.Cut(path, "/"); first == "innkeeper" || strings.Contains(first, ".") {
			t.Errorf("the library imports %s", path)
		}
	}
}
