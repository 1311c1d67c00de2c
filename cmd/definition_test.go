package cmd

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Whether a stored row is in effect depends on auth.App.Extends, so a second reader of that field would be a second merge.
func TestOnePackageMergesApps(t *testing.T) {
	field := regexp.MustCompile(`\.Extends\b|\bExtends:`)
	var users []string
	for _, p := range packages(t) {
		for _, file := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			if bytes.Contains(source, []byte("Extends")) && field.Match(source) {
				users = append(users, strings.TrimPrefix(p.ImportPath, module))
			}
		}
	}
	if got, want := slices.Compact(users), []string{"cmd/node/internal/apps/definition"}; !slices.Equal(got, want) {
		t.Errorf("auth.App.Extends is used by %q, want only %q", got, want)
	}
}
