//go:build integration

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestCoreStep runs the README's test command on a module with one test.
func TestCoreStep(t *testing.T) {
	const checkout = `mkdir -p "$1"/{scripts,cmd/internal/testkit/gatewaytest,bin,actor,channel,cluster,raftstore} "$1"/transport/{gateway,ably,centrifugo,pusher,dispatch,billing}
		cp -R ../../../../scripts/{test,toolchain,lib} "$1/scripts"
		cp -R ../testreport "$1/cmd/internal/testkit"
		cd "$1"
		printf 'module innkeeper\ngo 1.26.0\n' >go.mod
		echo 'package actor; import "testing"; func TestRuns(*testing.T) {}' >actor/actor_test.go
		export GOFLAGS= GOPROXY=off GOTOOLCHAIN=local TEST_RECORD="$PWD/record" PATH="$PWD/bin:$PATH"
		`
	const passes = `scripts/test core | tee out; grep -q '^ok.*innkeeper/actor' out`
	for name, c := range map[string]struct{ dir, script string }{
		"spaces":              {"my projects", passes},
		"apostrophe":          {"o'brien's projects' copy", passes},
		"no pinned toolchain": {"clone", "echo GOTOOLCHAIN=go1.26.999 >>scripts/toolchain; " + passes},
		"two of many cores": {"clone", `echo 'echo 64' >bin/nproc; chmod +x bin/nproc
			GOMAXPROCS=2 bash -x scripts/test core 2>&1 | grep '^+* go test' | tee out; grep -q ' -p 4 ' out`},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", checkout+c.script, "bash", filepath.Join(t.TempDir(), c.dir))
			cmd.Env = append(os.Environ(), "BASH_COMPAT=32")
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
