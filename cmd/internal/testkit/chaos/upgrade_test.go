package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"innkeeper/cmd/internal/version"
)

func TestMissingReleaseNamesTheRemedy(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip(err)
	}
	dir, released := t.TempDir(), version.Previous.Commit
	git := func(args ...string) {
		t.Helper()
		cmd := exec.Command("git", append([]string{"-c", "user.name=a", "-c", "user.email=a@example.com"}, args...)...)
		cmd.Dir = dir
		if text, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, text)
		}
	}
	whole, shallow, none := filepath.Join(dir, "whole"), filepath.Join(dir, "shallow"), filepath.Join(dir, "none")
	git("init", "-q", whole)
	for range 2 {
		git("-C", whole, "commit", "-q", "--allow-empty", "-m", "x")
	}
	git("clone", "-q", "--depth", "1", "file://"+whole, shallow)
	if err := os.Mkdir(none, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, want string }{
		{shallow, "commit " + released + " is missing; run: git fetch --unshallow"},
		{whole, "commit " + released + " is missing; run: git fetch"},
		{none, "run this in a clone of the repository"},
	} {
		_, err := buildRelease(t.Context(), c.dir, released, t.TempDir())
		for ci, want := range map[string]int{"": 0, "false": 0, "true": 1, "1": 1} {
			t.Setenv("CI", ci)
			if got := upgradeExitCode(err); got != want {
				t.Errorf("%s with CI=%q: exit code %d, want %d", filepath.Base(c.dir), ci, got, want)
			}
		}
		if err == nil || !strings.Contains(err.Error(), c.want) || c.dir == whole && strings.Contains(err.Error(), "unshallow") {
			t.Errorf("%s: got %v, want %q", filepath.Base(c.dir), err, c.want)
		}
	}
}

func TestUpgradeSources(t *testing.T) {
	previous, older := version.Previous.Series(), version.Releases[:len(version.Releases)-1]
	older = slices.DeleteFunc(slices.Clone(older), func(r version.Release) bool { return r.Level == version.Previous.Level })
	for _, c := range []struct {
		from          string
		data, refusal bool
		want          []version.Release
		problem       string
	}{
		{want: []version.Release{version.Previous}},
		{refusal: true, want: older[len(older)-1:]},
		{from: "older", data: true, want: older},
		{from: "0.1", data: true, want: older[:1]},
		{from: "0.1", problem: "add -data or -refusal"},
		{from: previous, refusal: true, problem: "needs an older release"},
		{from: "main", problem: "main is not a release"},
	} {
		got, err := upgradeSources(c.from, c.data, c.refusal)
		if !slices.Equal(got, c.want) || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestLostSettings(t *testing.T) {
	parse := func(text string) settings {
		var s settings
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			t.Fatal(err)
		}
		return s
	}
	older := parse(`{"/keys": [{"id": "a", "capability": {"x": ["publish"]}}], "/limits": {"limits": {"hard": 3}}}`)
	for _, c := range []struct{ newer, at string }{
		{`{"/keys": [{"id": "a", "capability": {"x": ["publish"]}, "new": 1}], "/limits": {"limits": {"hard": 3}}}`, ""},
		{`{"/keys": [{"id": "a", "capability": {"x": ["publish"]}}], "/limits": {"limits": {"hard": 4}}}`, "/limits limits hard (3, 4 in the newer version)"},
		{`{"/keys": [{"id": "a"}], "/limits": {"limits": {"hard": 3}}}`, "/keys[0] capability"},
		{`{"/keys": [{"id": "a", "capability": {"x": ["publish"]}}, {"id": "b"}], "/limits": {"limits": {"hard": 3}}}`, "/keys"},
		{`{"/keys": [], "/limits": {"limits": {"hard": 3}}}`, "/keys"},
	} {
		if at := strings.TrimSpace(lost(older, parse(c.newer), "")); at != c.at {
			t.Errorf("%s: got %q, want %q", c.newer, at, c.at)
		}
	}
}
