// Package damage corrupts, truncates and replaces the files in a node's data directory.
package damage

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Kind is a kind of file in a data directory.
type Kind struct {
	Name    string
	Pattern string // relative to the data directory
	// AfterStop is set for files that a node writes when it stops gracefully.
	AfterStop bool
}

// Kinds lists every kind of file that has content, except for UsageFiles.
var Kinds = []Kind{
	{Name: "sst", Pattern: "messages/*.sst"},
	{Name: "wal", Pattern: "messages/*.log"},
	{Name: "manifest", Pattern: "messages/MANIFEST-*"},
	{Name: "options", Pattern: "messages/OPTIONS-*"},
	{Name: "raft-log", Pattern: "log.db"},
	{Name: "raft-journal", Pattern: "log.wal"},
	{Name: "node-id", Pattern: "node.id"},
	{Name: "snapshot", Pattern: "snapshots/*/state.bin", AfterStop: true},
	{Name: "snapshot-meta", Pattern: "snapshots/*/meta.json", AfterStop: true},
	{Name: "snapshot-checksum", Pattern: "snapshots/*/meta.crc", AfterStop: true},
	{Name: "raft-manifest", Pattern: "manifest"},
	{Name: "watermark", Pattern: "messages/WATERMARK", AfterStop: true}, // a busy node does not sync it
}

// UsageFiles remain only after some stops, so scenarios cannot rely on them. TestNodeStartsWithDamagedFilesOfItsLastStop damages them.
var UsageFiles = []string{"pending-usage", "usage-open"}

// InMessageStore reports whether files of this kind belong to the message store, as opposed to the partition log.
func (k Kind) InMessageStore() bool { return strings.HasPrefix(k.Pattern, "messages/") }

// Newest returns the most recently modified nonempty file of this kind, or "" if there is none.
func (k Kind) Newest(dataDir string) (file string) {
	var latest fs.FileInfo
	names, _ := fs.Glob(os.DirFS(dataDir), k.Pattern) // the patterns are valid
	for _, name := range names {
		name = filepath.Join(dataDir, name)
		if info, err := os.Stat(name); err == nil && info.Size() > 0 && (latest == nil || info.ModTime().After(latest.ModTime())) {
			file, latest = name, info
		}
	}
	return file
}

// Unknown lists the files with content that belong to no kind, so that a new kind of file cannot go untested.
func Unknown(dataDir string) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(dataDir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() > 0 && !slices.Contains(UsageFiles, name) && !slices.ContainsFunc(Kinds, func(k Kind) bool {
			matches, _ := path.Match(k.Pattern, name)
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

// FlipBits inverts bits of a file in place: at least one, and about one per flipSpacing.
func FlipBits(file string, rng *rand.Rand) error {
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

// Truncate cuts a file at a random used byte.
func Truncate(file string, rng *rand.Rand) error {
	offsets, _, err := usedOffsets(file)
	if err != nil {
		return err
	}
	return os.Truncate(file, int64(offsets[rng.IntN(len(offsets))]))
}

// ReplaceContents makes dir a copy of from. It keeps dir itself, which may be a mount point.
func ReplaceContents(dir, from string) error {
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
	return os.CopyFS(dir, os.DirFS(from))
}
