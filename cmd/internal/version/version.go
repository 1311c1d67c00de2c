// Package version names the versions of Innkeeper.
package version

import (
	"cmp"
	_ "embed"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Release is a row of releases.txt.
type Release struct {
	Version string // such as 0.8.0
	Level   int    // the feature level of its protocol and data
	Commit  string
}

//go:embed releases.txt
var table string

var rows = parse(table)

var (
	// Current is the version of this source. It ends in -dev until the commit that is released.
	Current = rows[len(rows)-1].Version
	// Releases lists the earlier versions, oldest first.
	Releases = rows[:len(rows)-1]
	// Previous is the latest of them.
	Previous = Releases[len(Releases)-1]
)

func parse(table string) []Release {
	var rows []Release
	for line := range strings.Lines(table) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		var r Release
		if _, err := fmt.Sscan(line, &r.Version, &r.Level, &r.Commit); err != nil {
			panic(fmt.Sprintf("releases.txt: %q is not a version, a level and a commit: %v", line, err))
		}
		rows = append(rows, r)
	}
	return rows
}

// Series returns the version without its patch number, such as 0.8.
func (r Release) Series() string { return r.Version[:strings.LastIndex(r.Version, ".")] }

// Find returns the release with a version such as 0.8 or 0.8.0, or with a commit as the table spells it.
func Find(name string) (Release, bool) {
	i := slices.IndexFunc(Releases, func(r Release) bool { return name == r.Version || name == r.Series() || name == r.Commit })
	if i < 0 {
		return Release{}, false
	}
	return Releases[i], true
}

// Of returns the version of a node from the text and the feature level that it announces. Early releases announce no version, and
// the sources of later ones still had the suffix -dev.
func Of(announced string, level int) string {
	i := slices.IndexFunc(Releases, func(r Release) bool { return r.Level == level })
	if i < 0 {
		return announced
	}
	name := Releases[i].Version
	unnamed := announced == "" || announced == "development" || strings.HasPrefix(strings.TrimPrefix(announced, "v"), "0.0.0-")
	if unnamed || strings.HasPrefix(announced, name+"-dev") {
		return name
	}
	return announced
}

// Compare orders versions by their numbers, so that 0.10.0 follows 0.9.0. Versions with the same numbers are ordered as text, and a
// text that is not a version comes last.
func Compare(a, b string) int {
	return cmp.Or(slices.Compare(numbers(a), numbers(b)), strings.Compare(a, b))
}

func numbers(version string) []int {
	var major, minor, patch int
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch); err != nil {
		return []int{math.MaxInt}
	}
	return []int{major, minor, patch}
}
