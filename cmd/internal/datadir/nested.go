// Package datadir guards data directories against two mistakes of operators: a path that is a level too high or too low, and files that
// belong to the wrong user.
package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A directory with both of these files of package raftstore belongs to a node.
const (
	nodeFile = "node.id"
	logFile  = "log.db"
)

// These limits keep the search short if the path is a large tree, such as a home directory.
const (
	searchDepth       = 3
	searchDirectories = 1000
)

// NestedError reports that a directory contains, or lies within, the data directory of another node.
type NestedError struct {
	Dir, Other string
	Within     bool
}

func (e *NestedError) Error() string {
	if e.Within {
		return fmt.Sprintf("%s lies within %s, which is the data directory of another node", e.Dir, e.Other)
	}
	return fmt.Sprintf("%s contains %s, which is the data directory of another node", e.Dir, e.Other)
}

// FindNested returns the nearest other node above or below dir, or nil. dir need not exist. Unreadable directories are skipped.
func FindNested(dir string) *NestedError {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil // opening the directory reports this
	}
	if other := nodeAbove(resolve(dir)); other != "" {
		return &NestedError{Dir: dir, Other: other, Within: true}
	}
	if other := nodeBelow(dir); other != "" {
		return &NestedError{Dir: dir, Other: other}
	}
	return nil
}

// resolve follows the symbolic links in the part of an absolute path that exists.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(resolve(parent), filepath.Base(path))
}

func nodeAbove(dir string) string {
	for parent := filepath.Dir(dir); parent != dir; dir, parent = parent, filepath.Dir(parent) {
		if HasNode(parent) {
			return parent
		}
	}
	return ""
}

// nodeBelow searches breadth first.
func nodeBelow(dir string) string {
	level, visited := []string{dir}, 0
	for range searchDepth {
		var next []string
		for _, parent := range level {
			for _, child := range subdirectories(parent) {
				if HasNode(child) {
					return child
				}
				visited++
				if visited == searchDirectories {
					return ""
				}
				next = append(next, child)
			}
		}
		level = next
	}
	return ""
}

// subdirectories omits those in which a node or its file system keeps copies of the node's own files.
func subdirectories(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // an unreadable directory has no node that this user could run
	for _, entry := range entries {
		name := entry.Name()
		isCopy := strings.HasPrefix(name, "raft.") || strings.HasSuffix(name, ".tmp") || name == ".zfs" || ofFileSystem(name)
		if entry.IsDir() && !isCopy {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// HasNode reports whether a directory is the data directory of a node.
func HasNode(dir string) bool {
	_, idErr := os.Stat(filepath.Join(dir, nodeFile))
	_, logErr := os.Stat(filepath.Join(dir, logFile))
	return idErr == nil && logErr == nil
}
