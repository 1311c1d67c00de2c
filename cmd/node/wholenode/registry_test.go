package wholenode

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"innkeeper/cmd/node/internal/appdata"
	"innkeeper/transport/backend/outbox"
)

// The declarations of the places that can hold data.
var (
	tableConstant = regexp.MustCompile(`(?m)^(?:const |\t)(?:[tT]able\w*|\w+Table|Name)(?:, \w+)* += "([a-z][a-z0-9_-]*)"`)
	frameConstant = regexp.MustCompile(`(?m)^(?:const |\t)(frame[A-Z]\w*) +byte += \d+`)
	bootStruct    = regexp.MustCompile(`(?s)\ntype boot struct \{.*?\n\}`)
	structField   = regexp.MustCompile(`(?m)^\t(\w+) +\S`)
)

// placesIn returns the tables, snapshot frames and components that a source file declares.
func placesIn(path, source string) (places []string) {
	add := func(prefix string, pattern *regexp.Regexp, text string) {
		for _, match := range pattern.FindAllStringSubmatch(text, -1) {
			places = append(places, prefix+match[1])
		}
	}
	add("table:", tableConstant, source)
	if strings.HasPrefix(path, "raftstore/") {
		add("frame:", frameConstant, source)
	}
	if path == "cmd/node/boot.go" {
		add("component:", structField, bootStruct.FindString(source))
	}
	return places
}

func registeredPlaces() []string {
	places := slices.Collect(maps.Keys(appdata.Shared))
	for _, entry := range appdata.Registry {
		places = append(places, entry.Covers...)
	}
	return places
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(some, s) })
}

func TestEveryStoreHasJoinedTheRegistry(t *testing.T) {
	var found []string
	root := os.DirFS(filepath.Join("..", "..", ".."))
	for _, dir := range []string{"archive", "channel", "cluster", "cmd/node", "raftstore", "transport"} {
		err := fs.WalkDir(root, dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(root, path)
			found = append(found, placesIn(path, string(source))...)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, place := range without(found, registeredPlaces()) {
		t.Errorf("%s is not in cmd/node/internal/appdata/registry.go; add it to Registry if it holds data of apps, or else to Shared with the reason", place)
	}
	for _, place := range without(registeredPlaces(), found) {
		t.Errorf("%s is registered, but the source does not declare it", place)
	}
}

func TestTheRegistryCheckFindsPlantedStores(t *testing.T) {
	for _, c := range []struct{ path, source, want string }{
		{"transport/push/push.go", "const Table = \"push-devices\"\n", "table:push-devices"},
		{"raftstore/snapshot.go", "\tframeHead  byte = 1\n\tframePush byte = 99\n", "frame:framePush"},
		{"cmd/node/boot.go", "\ntype boot struct {\n\tnode *Node\n\tpush *push.Service\n}\n", "component:push"},
	} {
		if got := without(placesIn(c.path, c.source), registeredPlaces()); !slices.Equal(got, []string{c.want}) {
			t.Errorf("found %q, want %s", got, c.want)
		}
	}
}

// Only an outbox with a database writes checkpoints, so TestRecreatedAppStartsEmpty cannot fill their table.
func TestOutboxCheckpointsBelongToTheirApp(t *testing.T) {
	for app, want := range map[string]bool{"shop": true, "shop-2": false, "sho": false} {
		owner, _ := appdata.Owner(outbox.CheckpointTable, outbox.CheckpointKey(app, "orders", 3))
		if got := owner == "shop"; got != want {
			t.Errorf("removing shop deletes a checkpoint of %s: %v", app, got)
		}
	}
}
