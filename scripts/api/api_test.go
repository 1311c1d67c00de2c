package api

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

// previousRelease returns a directory with the source of the latest release.
func previousRelease(t *testing.T) string {
	t.Helper()
	table, err := exec.Command(root + "/scripts/releases").Output()
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(table))
	return checkout(t, fields[len(fields)-1])
}

var public = Surface{
	Module:   "innkeeper",
	Packages: []string{"innkeeper/cmd/node", "innkeeper/cmd/node/config"},
	Extra:    map[string][]string{"innkeeper/raftstore": {"OpenDir", "NewMemDisk"}},
}

func load(t *testing.T, s Surface, dir string) Tree {
	t.Helper()
	tree, err := s.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

func checkout(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(t.TempDir(), "source.tar")
	for _, command := range [][]string{{"git", "-C", root, "archive", "-o", archive, commit}, {"tar", "-xf", archive, "-C", dir}} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s\nin a shallow clone, run: git fetch --unshallow", command, err, out)
		}
	}
	return dir
}

// isAnnounced reports whether a change removes a name that the newest section of the changelog lists, such as `Rule.Level3Feature`.
func isAnnounced(t *testing.T, change string) bool {
	t.Helper()
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	newest, parts := strings.Split(string(changelog), "\n## ")[1], strings.Split(change, ": ")
	name := strings.NewReplacer("(*", "", ")", "").Replace(parts[1])
	return parts[len(parts)-1] == "removed" && strings.Contains(newest, "`"+name+"`")
}

func TestReleasedAPIIsKept(t *testing.T) {
	withAliases := public
	withAliases.Packages = append(slices.Clone(public.Packages), "innkeeper/transport/protocol")
	current := load(t, withAliases, root)
	for _, change := range withAliases.Breaks(load(t, withAliases, previousRelease(t)), current) {
		if !isAnnounced(t, change) {
			t.Errorf("incompatible with the previous release: %s", change)
		}
	}

	page, err := os.ReadFile(filepath.Join(root, "docs/reference/go-api.md"))
	if err != nil {
		t.Fatal(err)
	}
	for path, names := range public.Declarations(current) {
		if !strings.Contains(string(page), "`"+path+"`") {
			t.Errorf("docs/reference/go-api.md does not list %s, whose %s are public", path, slices.Sorted(maps.Keys(names)))
		}
	}
}

func TestReleasedLibraryIsKept(t *testing.T) {
	library := Surface{Module: "innkeeper", Packages: []string{"innkeeper/packaging/libraries/go/backend"}}
	for _, change := range library.Breaks(load(t, library, previousRelease(t)), load(t, library, root)) {
		t.Errorf("incompatible with the previous release: %s", change)
	}
}

func TestPlantedBreaksAreFound(t *testing.T) {
	surface := Surface{Module: "m", Packages: []string{"m/front"}}
	const (
		front = `package front; import "m/back"; func New(back.Options) error { return nil }`
		back  = `package back; type Options struct{ Disk *Disk }; type Disk struct{ Size int }; func (*Disk) Close() {}; func Helper() {}`
	)
	tree := func(from, to string) Tree {
		dir := t.TempDir()
		for name, text := range map[string]string{"go.mod": "module m\ngo 1.26", "front/a.go": front, "back/a.go": back} {
			os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Replace(text, from, to, 1)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return load(t, surface, dir)
	}
	released := tree("", "")
	for _, c := range []struct{ from, to, want string }{
		{"func New", "func Open", "m/front: New: removed"},
		{"Size int", "Size int64", "m/back: Disk.Size: changed from int to int64"},
		{"Close()", "Stop()", "m/back: (*Disk).Close: removed"},
		{"Helper", "Other", ""},
		{"Size int", "Size, Free int", ""},
	} {
		if got := strings.Join(surface.Breaks(released, tree(c.from, c.to)), "\n"); got != c.want {
			t.Errorf("%q to %q: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestBrokenDeclarationsAreReported(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module m\ngo 1.26", "a.go": "package m; func New(Missing) {}"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := (Surface{Module: "m", Packages: []string{"m"}}).Load(dir); err == nil || !strings.Contains(err.Error(), "undefined: Missing") {
		t.Errorf("got %v, want an error that names the missing type", err)
	}
}
