package main

import (
	"debug/macho"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestPackageForMacOS(t *testing.T) {
	archives, _ := filepath.Glob(filepath.Join(*dist, "innkeeper_*_darwin_*.tar.gz"))
	if *dist == "" || len(archives) == 0 {
		t.Skip("run scripts/release, and pass its output directory as -dist")
	}
	for _, archive := range archives {
		name, dir := strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), t.TempDir()
		outputOf(t, exec.Command("tar", "-C", dir, "-xzf", archive))
		entries, _ := os.ReadDir(filepath.Join(dir, name))
		var files []string
		for _, e := range entries {
			files = append(files, e.Name())
		}
		if want := []string{"CHANGELOG.md", "LICENSE", "README.md", "THIRD_PARTY_LICENSES", "innkeeper", "innkeeper.yaml"}; !slices.Equal(files, want) {
			t.Errorf("%s contains %q, want %q", name, files, want)
		}
		program, err := macho.Open(filepath.Join(dir, name, "innkeeper"))
		if err != nil {
			t.Fatal(err)
		}
		defer program.Close()
		if arch := strings.ToLower(strings.TrimPrefix(program.Cpu.String(), "Cpu")); program.Type != macho.TypeExec || !strings.HasSuffix(name, "_"+arch) {
			t.Errorf("%s contains a file of type %v for %s", name, program.Type, arch)
		}
		wantParts(t, "SHA256SUMS", read(t, filepath.Join(*dist, "SHA256SUMS")), filepath.Base(archive))
	}
}
