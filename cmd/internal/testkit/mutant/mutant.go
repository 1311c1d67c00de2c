// Package mutant proves that tests can fail, by running them against a program with a planted bug.
//
// The product's source has no switches for these bugs. A build overlay gives each affected function a second, faulty body, and an
// environment variable selects the bug when the test starts. One build therefore serves all bugs, a technique known as mutant schemata.
package mutant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// Edit replaces text inside the body of one function.
type Edit struct {
	File     string // relative to the module's root
	Old, New string // Old must occur exactly once in the file
}

// Bug is a set of edits that take effect together.
type Bug []Edit

// testTimeout ends tests that a bug keeps from finishing: under fake time, a retry loop without a delay never ends.
const testTimeout = 3 * time.Minute

// Build holds the test programs that contain a list of bugs. It is safe for concurrent use.
type Build struct {
	root, dir, overlay string

	mu       sync.Mutex
	programs map[string]string // by package
}

// NewBuild prepares a build of the module at root with all bugs planted. It writes its files to dir.
func NewBuild(root, dir string, bugs []Bug) (*Build, error) {
	files, err := Plant(root, bugs)
	if err != nil {
		return nil, err
	}
	replace := map[string]string{}
	for name, text := range files {
		planted := filepath.Join(dir, fmt.Sprintf("planted%d.go", len(replace)))
		if err := os.WriteFile(planted, []byte(text), 0o600); err != nil {
			return nil, err
		}
		replace[filepath.Join(root, filepath.FromSlash(name))] = planted
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return nil, err
	}
	b := &Build{root: root, dir: dir, overlay: filepath.Join(dir, "overlay.json"), programs: map[string]string{}}
	return b, os.WriteFile(b.overlay, overlay, 0o600)
}

// Overlay returns the file for "go build -overlay". In such a program, the variable PLANTED_BUG selects a bug by its index.
func (b *Build) Overlay() string { return b.overlay }

// Test runs the short tests of pkg that match run, with the bug at that index of the list, and returns their output. An error means that
// the tests could not be built or started.
func (b *Build) Test(ctx context.Context, bug int, pkg, run string) (output string, passed bool, err error) {
	program, err := b.program(ctx, pkg)
	if err != nil {
		return "", false, err
	}
	cmd := exec.CommandContext(ctx, program, "-test.short", "-test.failfast", "-test.timeout", testTimeout.String(), "-test.run", run)
	cmd.Dir = filepath.Join(b.root, filepath.FromSlash(pkg))
	cmd.Env = append(os.Environ(), selectorVariable+"="+strconv.Itoa(bug))
	out, err := cmd.CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); err != nil && !failed {
		return "", false, err
	}
	return string(out), err == nil, nil
}

// program returns the test program of pkg, and builds it on first use.
func (b *Build) program(ctx context.Context, pkg string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if program, ok := b.programs[pkg]; ok {
		return program, nil
	}
	program := filepath.Join(b.dir, fmt.Sprintf("package%d.test", len(b.programs)))
	// Linking without symbols takes half the time, and stack traces still have their names.
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-o", program, "-vet=off", "-tags=integration", "-ldflags=-s -w", "-overlay", b.overlay, pkg)
	cmd.Dir = b.root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the tests of %s with planted bugs: %w\n%s", pkg, err, out)
	}
	b.programs[pkg] = program
	return program, nil
}
