package main

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/version"
)

// release replaces version.Current. scripts/release sets it: -ldflags "-X main.release=1.2.3".
var release string

type versionCmd struct{}

// Run implements the command.
func (versionCmd) Run(env terminal.Env) error {
	info, _ := debug.ReadBuildInfo()
	return printVersion(env.Stdout, release, info)
}

// versionFlag is --version, which prints the same as the command.
type versionFlag bool

// BeforeReset runs before the parser asks for a command.
func (versionFlag) BeforeReset(app *kong.Kong) error {
	info, _ := debug.ReadBuildInfo()
	if err := printVersion(app.Stdout, release, info); err != nil {
		return err
	}
	app.Exit(terminal.ExitOK)
	return nil
}

// printVersion prints one fact a line, so that scripts can pick them. info may be nil. Go records the revision of what it builds
// in a clone, unless -buildvcs=false forbids it.
func printVersion(to io.Writer, release string, info *debug.BuildInfo) error {
	revision, modified := "unknown", ""
	if info == nil {
		info = &debug.BuildInfo{}
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = " (modified)"
		}
	}
	_, err := fmt.Fprintf(to, "innkeeper %s\ngo        %s %s/%s\nrevision  %s%s\n",
		cmp.Or(release, version.Current), runtime.Version(), runtime.GOOS, runtime.GOARCH, revision, modified)
	return err
}
