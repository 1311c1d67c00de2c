package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"innkeeper/cmd/internal/version"
)

// releaseBinary returns a release's program. It is built on first use and kept in bin/.
func releaseBinary(ctx context.Context, r version.Release) (string, error) {
	path, err := filepath.Abs(filepath.Join("bin", "innkeeper-"+r.Commit))
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	dir, err := os.MkdirTemp("", "innkeeper-release-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	built, err := buildRelease(ctx, ".", r.Commit, dir)
	if err != nil {
		return "", err
	}
	return path, errors.Join(command("install", "-D", built, path+".new"), os.Rename(path+".new", path))
}

// missingHistory says that the clone lacks the released commit, and how to get it.
type missingHistory struct{ reason string }

func (e *missingHistory) Error() string { return e.reason }

// buildRelease builds innkeeper as of a commit of the repository that holds dir. Sources and binary go below into.
func buildRelease(ctx context.Context, dir, commit, into string) (bin string, err error) {
	shallow, err := output(ctx, dir, "git", "rev-parse", "--is-shallow-repository")
	if err != nil {
		return "", &missingHistory{fmt.Sprintf("commit %s is built from git history, run this in a clone of the repository: %v", commit, err)}
	}
	if _, err := output(ctx, dir, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		remedy := "git fetch"
		if strings.TrimSpace(shallow) == "true" {
			remedy = "git fetch --unshallow"
		}
		return "", &missingHistory{fmt.Sprintf("commit %s is missing; run: %s", commit, remedy)}
	}
	root, err := output(ctx, dir, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", err
	}
	bin = filepath.Join(into, "innkeeper-released")
	for _, step := range []struct {
		dir  string
		line []string
	}{
		// From elsewhere than the root git would archive that directory alone.
		{strings.TrimSpace(root), []string{"git", "archive", "--format=tar", "--prefix=src/", "--output=" + filepath.Join(into, "src.tar"), commit}},
		{into, []string{"tar", "-xf", "src.tar"}},
	} {
		if _, err := output(ctx, step.dir, step.line...); err != nil {
			return "", fmt.Errorf("building commit %s: %w", commit, err)
		}
	}
	source := filepath.Join(into, "src")
	// Without paths and version stamps, the build cache serves every later run. Without inlining, the first one ends sooner.
	if _, err := output(ctx, source, "go", "build", "-trimpath", "-buildvcs=false", "-gcflags=work=-dwarf=false -l", "-o", bin, "./cmd/innkeeper"); err != nil {
		return "", fmt.Errorf("building commit %s: %w", commit, err)
	}
	return bin, nil
}

// output runs a program and returns what it prints; what it complains about becomes part of the error.
func output(ctx context.Context, dir string, line ...string) (string, error) {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = dir
	text, err := cmd.Output()
	if err == nil {
		return string(text), nil
	}
	err = fmt.Errorf("%s: %w", strings.Join(line[:min(len(line), 2)], " "), err)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	return "", err
}
