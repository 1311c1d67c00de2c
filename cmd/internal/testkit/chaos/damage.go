package main

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// fileKind is a kind of file in a data directory.
type fileKind struct {
	name    string
	pattern string // relative to the data directory
	// afterStop is set for files that a node writes when it stops gracefully.
	afterStop bool
}

var fileKinds = []fileKind{
	{name: "sst", pattern: "messages/*.sst"},
	{name: "wal", pattern: "messages/*.log"},
	{name: "manifest", pattern: "messages/MANIFEST-*"},
	{name: "options", pattern: "messages/OPTIONS-*"},
	{name: "raft-log", pattern: "log.db"},
	{name: "node-id", pattern: "node.id"},
	{name: "snapshot", pattern: "snapshots/*/state.bin", afterStop: true},
	{name: "snapshot-meta", pattern: "snapshots/*/meta.json", afterStop: true},
}

// newest returns the most recently modified nonempty file of this kind, or "" if there is none.
func (k fileKind) newest(dataDir string) (file string) {
	var latest fs.FileInfo
	names, _ := fs.Glob(os.DirFS(dataDir), k.pattern) // the patterns are valid
	for _, name := range names {
		name = filepath.Join(dataDir, name)
		if info, err := os.Stat(name); err == nil && info.Size() > 0 && (latest == nil || info.ModTime().After(latest.ModTime())) {
			file, latest = name, info
		}
	}
	return file
}

// unknownFiles lists the files with content that belong to no kind, so that a new kind of file cannot go untested.
func unknownFiles(dataDir string) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(dataDir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() > 0 && !slices.ContainsFunc(fileKinds, func(k fileKind) bool {
			matches, _ := path.Match(k.pattern, name)
			return matches
		}) {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

// usedOffsets returns the offsets of a file's nonzero bytes. Damage is aimed at those, because files may be mostly padding.
func usedOffsets(file string) (offsets []int, content []byte, err error) {
	if content, err = os.ReadFile(file); err != nil {
		return nil, nil, err
	}
	for i, b := range content {
		if b != 0 {
			offsets = append(offsets, i)
		}
	}
	if len(offsets) == 0 {
		err = errors.New(file + " contains only zeros")
	}
	return offsets, content, err
}

// flipSpacing is the number of used bytes per flipped bit. A single flip in a large file would often hit a stale page.
const flipSpacing = 8 << 10

// flipBits inverts bits of a file in place: at least one, and about one per flipSpacing.
func flipBits(file string, rng *rand.Rand) error {
	offsets, content, err := usedOffsets(file)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for part := range slices.Chunk(offsets, flipSpacing) {
		at := part[rng.IntN(len(part))]
		if _, err = f.WriteAt([]byte{content[at] ^ 1<<rng.IntN(8)}, int64(at)); err != nil {
			break
		}
	}
	return errors.Join(err, f.Close())
}

// truncateFile cuts a file at a random used byte.
func truncateFile(file string, rng *rand.Rand) error {
	offsets, _, err := usedOffsets(file)
	if err != nil {
		return err
	}
	return os.Truncate(file, int64(offsets[rng.IntN(len(offsets))]))
}

// replaceContents makes dir a copy of from. It keeps dir itself, which may be a mount point.
func replaceContents(dir, from string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	if err != nil {
		return err
	}
	return command("cp", "-a", from+"/.", dir)
}
