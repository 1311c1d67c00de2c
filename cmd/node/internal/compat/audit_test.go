package compat

import (
	_ "embed"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
)

// The audit covers everything that reaches an older node through the partition log without stopping it: settings of apps, fields of
// stored apps, and tables. Each needs one decision: it is in previousRelease, in protocol.AppSettings or in ungated.
//
// Settings outside apps are local to a node, and an older release refuses a file that has unknown ones. Log commands, frames and link
// kinds are audited by TestReleasedLanguage, TestReleasedFrames and TestReleasedKinds.

// previousRelease lists what the previous release knows. Only a release adds to it: it empties protocol.AppSettings and ungated, and
// moves their names here.
//
//go:embed testdata/previous-release.txt
var previousRelease string

// ungated says why something that the previous release does not know needs no row in protocol.AppSettings.
var ungated = map[string]string{
	"table:active-users":       "it is written only while protocol.ActiveUsers is active",
	"table:active-user-counts": "it is written only while protocol.ActiveUsers is active",
	"table:dead-letters":       "a row is added only while protocol.DeadLetters is in effect, and quotes no message while a rollback is possible",
	"table:removed-users":      "a row is added only while protocol.RemovedUsers is active",
	"table:serials-ahead":      "it only makes its readers more cautious, and the previous release keeps the row without reading it",
}

// leaves lists the paths of the tagged fields of a struct.
func leaves(t reflect.Type, tag, prefix string) (paths []string) {
	for i := range t.NumField() {
		field := t.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get(tag), ",")
		inner := field.Type
		for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && !slices.Contains(config.Dialects(), name) && name != "outboxes" { // these are gated as a whole
			paths = append(paths, leaves(inner, tag, prefix+name+".")...)
		} else {
			paths = append(paths, prefix+name)
		}
	}
	return paths
}

// tableConstant matches the declaration of a table's name: an identifier that begins or ends with "table", or is Name.
var tableConstant = regexp.MustCompile(`(?m)^(?:const |\t)(?:[tT]able\w*|\w+Table|Name)(?:, \w+)* += "([a-z][a-z0-9_-]*)"`)

// tables lists the tables of the partition log that the product's source code declares.
func tables(t *testing.T) (names []string) {
	for _, dir := range []string{"archive", "channel", "cluster", "cmd/node", "raftstore", "transport"} {
		err := filepath.WalkDir(filepath.Join("../../../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, match := range tableConstant.FindAllSubmatch(source, -1) {
				names = append(names, "table:"+string(match[1]))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

func TestEveryFeatureHasAVersionDecision(t *testing.T) {
	found := slices.Concat(leaves(reflect.TypeFor[config.App](), "koanf", "setting:"), leaves(reflect.TypeFor[auth.App](), "json", "field:"), tables(t))
	decided := slices.AppendSeq(strings.Fields(previousRelease), maps.Keys(ungated))
	for _, name := range found {
		hasRow := slices.ContainsFunc(protocol.AppSettings, func(s protocol.AppSetting) bool { return "setting:"+s.Path == name })
		if !hasRow && !slices.Contains(decided, name) {
			t.Errorf("%s has no version decision. If an older node would do harm by ignoring it, add it to protocol.AppSettings; otherwise give the reason in ungated", name)
		}
	}
	for _, name := range decided {
		if !slices.Contains(found, name) {
			t.Errorf("%s has a version decision, but the audit does not find it", name)
		}
	}
}
