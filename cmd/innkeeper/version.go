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

type versionCmd struct {
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements the command.
func (c versionCmd) Run(env terminal.Env) error {
	info, _ := debug.ReadBuildInfo()
	if c.JSON {
		return terminal.WriteJSON(env.Stdout, describeBuild(release, info))
	}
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

// build is what version --json prints.
type build struct {
	Version  string `json:"version"`
	Go       string `json:"go"`
	OS       string `json:"os"`
	Arch     string `json:"arch"`
	Revision string `json:"revision"`
	Modified bool   `json:"modified"`
}

// describeBuild accepts a nil info. Go records the revision of what it builds in a clone, unless -buildvcs=false forbids it.
func describeBuild(release string, info *debug.BuildInfo) build {
	b := build{Version: cmp.Or(release, version.Current), Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH, Revision: "unknown"}
	for _, s := range cmp.Or(info, &debug.BuildInfo{}).Settings {
		switch s.Key {
		case "vcs.revision":
			b.Revision = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

// printVersion prints one fact a line, so that scripts can pick them.
func printVersion(to io.Writer, release string, info *debug.BuildInfo) error {
	b, modified := describeBuild(release, info), ""
	if b.Modified {
		modified = " (modified)"
	}
	_, err := fmt.Fprintf(to, "innkeeper %s\ngo        %s %s/%s\nrevision  %s%s\n", b.Version, b.Go, b.OS, b.Arch, b.Revision, modified)
	return err
}
