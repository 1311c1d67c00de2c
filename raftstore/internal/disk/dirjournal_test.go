package disk

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/journal"
)

// randomChange returns a call that Raft could make on a log with the given bounds.
func randomChange(rng *rand.Rand, first, last uint64) func(Session) error {
	n := rng.IntN(100)
	switch {
	case n < 4 && last > 0:
		hi := first + rng.Uint64N(last-first+1)
		return func(s Session) error { return s.DeleteRange(first, hi) }
	case n < 8 && last > 0:
		lo := last - rng.Uint64N(min(last-first+1, 4))
		return func(s Session) error { return s.DeleteRange(lo, last) }
	case n < 12:
		vote := fmt.Append(nil, rng.Uint32())
		return func(s Session) error { return s.Set([]byte("vote"), vote) }
	case n < 14:
		last += 10 // after a snapshot was installed
	}
	var logs []*raft.Log
	for range 1 + rng.IntN(3) {
		last++
		size := []int{0, 50, 50, 50, 4000, 9000, 50_000}[rng.IntN(7)]
		logs = append(logs, &raft.Log{Index: last, Data: bytes.Repeat([]byte{byte(rng.Uint32())}, size)})
	}
	return func(s Session) error { return s.StoreLogs(logs) }
}

// contentOf describes everything that randomChange can store.
func contentOf(s Session) string {
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	vote, err := s.Get([]byte("vote"))
	sum := crc32.NewIEEE()
	for i := max(first, 2) - 1; i <= last+1; i++ {
		var l raft.Log
		missing := errors.Is(s.GetLog(i, &l), raft.ErrLogNotFound)
		fmt.Fprint(sum, l.Index, missing, len(l.Data), crc32.ChecksumIEEE(l.Data))
	}
	return fmt.Sprintf("entries %d to %d with checksum %x, vote %q, %v", first, last, sum.Sum32(), vote, err)
}

func nextChange(rng *rand.Rand, model Session) func(Session) error {
	first, _ := model.FirstIndex()
	last, _ := model.LastIndex()
	return randomChange(rng, first, last)
}

// powerCuts is a journal file that knows which of its bytes are durable. Before and after each operation, it records what a power cut
// could leave of the data directory.
type powerCuts struct {
	t    *testing.T
	rng  *rand.Rand
	path string
	bug  string

	file             journal.File
	durable, written []byte
	log              []byte // logFile at the previous operation
	images           []diskImage
}

type diskImage struct{ log, journal []byte }

func (p *powerCuts) open(path string) (_ journal.File, err error) {
	p.cut()
	if p.bug == "emptied before the entries are moved" && len(p.written) > 0 {
		p.images = append(p.images, diskImage{p.images[0].log, nil})
	}
	p.file, err = journal.Open(path)
	p.written = nil
	p.cut()
	return p, err
}

func (p *powerCuts) WriteAt(b []byte, offset int64) (int, error) {
	// All writes of a new file precede one sync, whose images have every mixture of them.
	if int(offset) < len(p.written) {
		defer p.cut()
		p.cut()
	}
	p.written = append(p.written, make([]byte, max(0, int(offset)+len(b)-len(p.written)))...)
	copy(p.written[offset:], b)
	return p.file.WriteAt(b, offset)
}

func (p *powerCuts) Sync() error {
	p.cut()
	if p.bug != "no sync" || len(p.durable) < journal.Size {
		p.durable = bytes.Clone(p.written)
	}
	p.cut()
	return nil
}

func (p *powerCuts) Close() error { return p.file.Close() }

// torn returns a file in which each sector that differs has its old content, its new content or garbage.
func (p *powerCuts) torn(before, after []byte) []byte {
	const sector = 512
	mixed := append(bytes.Clone(before), make([]byte, max(0, len(after)-len(before)))...)
	for at := 0; at+sector <= len(after); at += sector {
		if old, changed := mixed[at:at+sector], after[at:at+sector]; !bytes.Equal(old, changed) {
			if n := p.rng.IntN(5); n < 3 {
				copy(old, changed)
			} else if n == 3 {
				copy(old, bytes.Repeat([]byte{0xa5}, sector))
			}
		}
	}
	return mixed
}

func (p *powerCuts) cut() {
	log, err := os.ReadFile(filepath.Join(p.path, logFile))
	must(p.t, err)
	if headers := 2 * os.Getpagesize(); p.log != nil && !bytes.Equal(log, p.log) && p.lastTransaction(log) == p.lastTransaction(p.log)+1 {
		// bbolt writes and syncs new pages, and then does the same with a header.
		pages := slices.Concat(p.log[:headers], log[headers:])
		for _, interrupted := range [][]byte{p.torn(p.log, pages), pages, p.torn(pages, log)} {
			p.images = append(p.images, diskImage{interrupted, p.durable})
		}
	}
	p.log = log
	p.images = append(p.images, diskImage{log, p.durable})
	if !bytes.Equal(p.durable, p.written) {
		p.images = append(p.images, diskImage{log, p.torn(p.durable, p.written)}, diskImage{log, bytes.Clone(p.written)})
	}
}

func (p *powerCuts) lastTransaction(log []byte) uint64 {
	a, _ := readBoltMeta(log[metaOffset:])
	b, _ := readBoltMeta(log[os.Getpagesize()+metaOffset:])
	return max(a.tx, b.tx)
}

// check opens each image that was recorded since the last call. It must have one of the given contents.
func (p *powerCuts) check(scratch string, allowed ...string) error {
	images := slices.CompactFunc(p.images, func(a, b diskImage) bool { return bytes.Equal(a.log, b.log) && bytes.Equal(a.journal, b.journal) })
	p.images = nil
	for _, image := range images {
		must(p.t, os.WriteFile(filepath.Join(scratch, logFile), image.log, privateFile))
		must(p.t, os.WriteFile(filepath.Join(scratch, journalFile), image.journal, privateFile))
		d := &dir{path: scratch}
		s, err := d.Start()
		if err != nil {
			return errors.Join(err, d.Close())
		}
		got := contentOf(s)
		if must(p.t, s.Close()); !slices.Contains(allowed, got) {
			return fmt.Errorf("found %s, want one of %q", got, allowed)
		}
	}
	return nil
}

// playPowerCuts takes a directory of an earlier release through its migration, changes, a crash with its recovery, and a clean stop.
func playPowerCuts(t *testing.T, seed uint64, bug string) error {
	rng, scratch := rand.New(rand.NewPCG(seed, 2)), t.TempDir()
	p := &powerCuts{t: t, rng: rng, path: t.TempDir(), bug: bug}
	d := &dir{path: p.path, newID: "upgraded", openJournal: p.open}
	s, model := startSession(t, d), startSession(t, NewMemory())
	defer func() { s.Close() }()
	const migration, crash, stop, end = 3, 25, 35, 40
	for step := range end {
		before := contentOf(model)
		p.cut()
		switch step {
		case migration:
			must(t, s.Set(KeyLevel, fsm.LevelRow{Level: protocol.LevelOldest}.Encode()))
		case crash:
			s.Kill()
			fallthrough
		case stop:
			must(t, s.Close())
			p.cut()
			must(t, d.open())
			p.cut()
			s = startSession(t, d)
		default:
			change := nextChange(rng, model)
			must(t, errors.Join(change(s), change(model)))
		}
		p.cut()
		after := contentOf(model)
		err := p.check(scratch, before, after)
		if p.images = []diskImage{{p.log, p.durable}}; err == nil {
			err = p.check(scratch, after) // the change was acknowledged
		}
		if err != nil {
			return fmt.Errorf("seed %d, step %d: %w", seed, step, err)
		}
	}
	if len(p.durable) != journal.Size {
		return errors.New("the journal was never used")
	}
	return nil
}

func formatOf(t *testing.T, s Session) (format byte) {
	must(t, s.(*dirSession).view(func(tx *bbolt.Tx) error {
		format = tx.Bucket(bucketMeta).Get(keyFormat)[0]
		return nil
	}))
	return format
}

// TestJournalWaitsForTheOldestLevel checks that an earlier release can open its directory, even after a crash, until a rollback is ruled out.
func TestJournalWaitsForTheOldestLevel(t *testing.T) {
	d := &dir{path: t.TempDir(), newID: "upgraded"}
	s := startSession(t, d)
	must(t, s.Set(KeyLevel, fsm.LevelRow{Level: protocol.LevelOldest - 1}.Encode()))
	must(t, s.StoreLog(&raft.Log{Index: 1}))
	if format := formatOf(t, s); format != dirFormat || exists(filepath.Join(d.path, journalFile)) {
		t.Fatalf("below the oldest level: format %d, or a journal", format)
	}
	must(t, s.Set(KeyLevel, fsm.LevelRow{Level: protocol.LevelOldest}.Encode()))
	must(t, s.StoreLog(&raft.Log{Index: 2}))
	syncs := s.Fsyncs()
	must(t, s.StoreLog(&raft.Log{Index: 3}))
	if format := formatOf(t, s); format != dirFormatJournal || s.Fsyncs() != syncs+1 {
		t.Fatalf("at the oldest level: format %d, and %d syncs for a commit", format, s.Fsyncs()-syncs)
	}
	must(t, s.Close())
	s = startSession(t, d)
	defer s.Close()
	wantBounds(t, s, 1, 3)
	if format := formatOf(t, s); format != dirFormat {
		t.Fatalf("after a clean stop: format %d", format)
	}
}

// TestLostCheckpointIsDamage damages the newest header of the log file, which makes bbolt use the previous transaction.
func TestLostCheckpointIsDamage(t *testing.T) {
	for _, entries := range []uint64{5, journal.Size/journal.PageSize + 5} {
		d := &dir{path: t.TempDir()}
		s := startSession(t, d)
		for i := range entries {
			must(t, s.StoreLog(&raft.Log{Index: i + 1}))
		}
		s.Kill()
		must(t, s.Close())
		b, err := os.ReadFile(d.logPath())
		must(t, err)
		second := b[os.Getpagesize():]
		newest, _ := readBoltMeta(b[metaOffset:])
		if other, _ := readBoltMeta(second[metaOffset:]); other.tx > newest.tx {
			second[metaOffset] ^= 1
		} else {
			b[metaOffset] ^= 1
		}
		must(t, os.WriteFile(d.logPath(), b, privateFile))
		if _, err := d.Start(); !IsDamage(err) {
			t.Errorf("after %d entries: got %v, want damage", entries, err)
		}
		must(t, d.Close())
	}
}

func TestLogWorksWithoutRoomForJournal(t *testing.T) {
	full := true
	d := &dir{path: t.TempDir(), openJournal: func(path string) (journal.File, error) {
		if full {
			return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOSPC}
		}
		return journal.Open(path)
	}}
	s := startSession(t, d)
	defer s.Close()
	must(t, s.StoreLog(&raft.Log{Index: 1}))
	full, s.(*dirSession).journal.skip = false, 2
	for i, want := range []byte{dirFormat, dirFormatJournal} {
		if must(t, s.StoreLog(&raft.Log{Index: uint64(i + 2)})); formatOf(t, s) != want {
			t.Errorf("append %d after the failure: format %d, want %d", i+1, formatOf(t, s), want)
		}
	}
	wantBounds(t, s, 1, 3)
}

func TestJournalThatCannotBeOpenedIsNotDamage(t *testing.T) {
	path, _ := filledDir(t)
	file := filepath.Join(path, journalFile)
	must(t, errors.Join(os.Remove(file), os.Symlink(journalFile, file))) // unlike permissions, a loop also stops root
	if _, err := readSalvage(path); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want the error of opening the file", err)
	}
}
