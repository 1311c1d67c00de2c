package main

import (
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/version"
)

// TestVersion covers every way to build the program.
func TestVersion(t *testing.T) {
	info := func(version string, settings ...string) *debug.BuildInfo {
		b := &debug.BuildInfo{Main: debug.Module{Path: "innkeeper", Version: version}}
		for i := 0; i < len(settings); i += 2 {
			b.Settings = append(b.Settings, debug.BuildSetting{Key: settings[i], Value: settings[i+1]})
		}
		return b
	}
	const pseudo = "v0.0.0-20260102030405-0123456789ab"
	for _, c := range []struct {
		name, release     string
		info              *debug.BuildInfo
		version, revision string
	}{
		{"release", "1.2.3", info(pseudo, "vcs.revision", "0123", "vcs.modified", "false"), "1.2.3", "0123"},
		{"release without a clone", "1.2.3", info("(devel)"), "1.2.3", "unknown"},
		{"clone", "", info(pseudo, "vcs.revision", "0123", "vcs.modified", "false"), version.Current, "0123"},
		{"modified clone", "", info(pseudo+"+dirty", "vcs.revision", "0123", "vcs.modified", "true"), version.Current, "0123 (modified)"},
		{"module", "", info("v1.2.3"), version.Current, "unknown"},
		{"-buildvcs=false", "", info("(devel)"), version.Current, "unknown"},
		{"no module", "", info(""), version.Current, "unknown"},
		{"no build info", "", nil, version.Current, "unknown"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			if err := printVersion(&out, c.release, c.info); err != nil {
				t.Fatal(err)
			}
			want := regexp.MustCompile(`\Ainnkeeper ` + regexp.QuoteMeta(c.version) + `\ngo        go\S+ \w+/\w+\nrevision  ` + regexp.QuoteMeta(c.revision) + `\n\z`)
			if !want.MatchString(out.String()) {
				t.Errorf("got %s", out.String())
			}
		})
	}
}

// TestVersionFlag: --version prints what the command prints.
func TestVersionFlag(t *testing.T) {
	command, flag := start(t, nil, nil, "version"), start(t, nil, nil, "--version")
	if a, b := command.exit(), flag.exit(); a != terminal.ExitOK || b != terminal.ExitOK {
		t.Errorf("exit codes %d and %d", a, b)
	}
	if a, b := command.out.String(), flag.out.String(); a != b || a == "" {
		t.Errorf("the command prints\n%s--version prints\n%s", a, b)
	}
}
