package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

const testDir = "archive"

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func channelNo(n int) Channel { return Channel{uint64(n), "app", fmt.Sprint("c", n)} }

// payload is incompressible, so a search of the files finds it.
func payload(channel, ms, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(channel), byte(ms), byte(ms >> 8)}).Read(b)
	return b
}

func fillChannel(t testing.TB, s *Store, channel, from, to, size int, keep Keep) {
	t.Helper()
	var entries []Entry
	for ms := from; ms <= to; ms++ {
		entries = append(entries, Entry{At: Serial{Ms: int64(ms)}, Data: payload(channel, ms, size)})
	}
	write(t, s, channelNo(channel), keep, entries...)
}

func flush(t testing.TB, s *Store) {
	t.Helper()
	must(t, s.use(func(e *engine) error { _, err := e.flush(t.Context()); return err }))
}

func cloneFS(files *vfs.MemFS) *vfs.MemFS {
	return files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}

func rewriteFile(t testing.TB, files FS, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := readFile(files, path)
	must(t, err)
	f, err := files.Create(path, vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = f.Write(change(b))
	must(t, err, f.Close())
}

// flipText flips a bit of text in the tables that contain it, in place.
func flipText(t testing.TB, files FS, text []byte) {
	t.Helper()
	for _, path := range filesContaining(t, files, text) {
		if strings.HasSuffix(path, tableSuffix) {
			b, err := readFile(files, path)
			must(t, err)
			f, err := files.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
			must(t, err)
			_, err = f.WriteAt([]byte{text[0] ^ 1}, int64(bytes.Index(b, text)))
			must(t, err, f.Close())
			return
		}
	}
	t.Fatal("no table contains the text")
}

func filesContaining(t testing.TB, files FS, text []byte) (found []string) {
	t.Helper()
	paths, err := listFiles(files, testDir, "")
	must(t, err)
	for _, path := range paths {
		if b, _ := readFile(files, path); bytes.Contains(b, text) {
			found = append(found, path)
		}
	}
	return found
}

var plainSalvage = SalvagePlan{
	Entry: func(_ Channel, at Serial, data []byte) (Entry, error) { return Entry{At: at, Data: data}, nil },
	Keep:  func(Channel) Keep { return Keep{} },
}

// salvageAll first waits for the writer to replace a damaged database.
func salvageAll(t testing.TB, s *Store) {
	t.Helper()
	must(t, s.Sync(t.Context()), s.Salvage(t.Context(), plainSalvage))
}

const sampleChannels = 6

// sample returns an archive with data in the lowest level, in level 0 and in the WAL, with deletions in each, and its contents.
func sample(t testing.TB) (*vfs.MemFS, []string) {
	files := vfs.NewCrashableMem()
	s := open(t, files, &clock{})
	for round := range 3 {
		for c := range sampleChannels {
			fillChannel(t, s, c, round*20+1, round*20+20, 500, Keep{})
		}
		write(t, s, channelNo(1), Keep{}, Entry{At: Serial{Ms: int64(round + 1)}})
		must(t, s.SetMark("round", []byte{byte(round)}, nil), s.Erase(channelNo(2), nil), s.Sync(t.Context()))
		if round == 0 {
			must(t, s.Purge(t.Context()))
		} else if round == 1 {
			flush(t, s)
		}
	}
	var want []string
	for c := range sampleChannels {
		want = append(want, read(t, s, channelNo(c), Range{}))
	}
	must(t, s.Close())
	return files, want
}

// Whatever happens to one file, the archive opens, and either has every publish or reports the channel as damaged.
func TestDamageToAnyFileIsRepairedOrReported(t *testing.T) {
	intact, want := sample(t)
	paths, err := listFiles(intact, testDir, "")
	must(t, err)
	outcomes := map[string]int{}
	for _, path := range paths {
		b, err := readFile(intact, path)
		must(t, err)
		faults := map[string]func(FS){"remove": func(files FS) { must(t, files.Remove(path)) }}
		for _, at := range []int{0, len(b) / 7, len(b) / 3, len(b) / 2, len(b) * 5 / 6, len(b) - 900, len(b) - 300, len(b) - 70, len(b) - 20, len(b) - 1} {
			if at < 0 || at >= len(b) {
				continue
			}
			faults[fmt.Sprint("flip at ", at)] = func(files FS) {
				rewriteFile(t, files, path, func(b []byte) []byte { b[at] ^= 1 << (at % 8); return b })
			}
			faults[fmt.Sprint("truncate to ", at)] = func(files FS) { rewriteFile(t, files, path, func(b []byte) []byte { return b[:at] }) }
		}
		for name, fault := range faults {
			files := cloneFS(intact)
			fault(files)
			s := open(t, files, &clock{})
			if err := s.Scrub(t.Context(), func(int) error { return nil }); err != nil && !errors.Is(err, ErrDamaged) {
				t.Fatalf("%s, %s: scrub: %v", path, name, err)
			}
			salvageAll(t, s)
			d, outcome := s.Damage(), "complete"
			for c := range sampleChannels {
				reported := d != nil && (d.Unknown || len(d.Within(uint64(c), uint64(c))) > 0)
				if got := read(t, s, channelNo(c), Range{}); got != want[c] && !reported {
					t.Errorf("%s, %s: channel %d changed, but the damage is %+v", path, name, c, d)
				}
			}
			if mark, _ := s.Mark("round"); (d == nil || !d.Unknown) && !bytes.Equal(mark, []byte{2}) {
				t.Errorf("%s, %s: the mark is %v, but the damage is %+v", path, name, mark, d)
			}
			if d != nil {
				outcome = map[bool]string{true: "unknown", false: "channels"}[d.Unknown]
				if !strings.HasSuffix(path, tableSuffix) && !strings.HasSuffix(path, walSuffix) {
					t.Errorf("%s, %s: the file holds no messages, but the damage is %+v", path, name, d)
				}
			}
			outcomes[outcome]++
			must(t, s.Close())
		}
	}
	if len(outcomes) != 3 {
		t.Errorf("outcomes: %v, want all three kinds", outcomes)
	}
}

func TestCorruptionFoundByARead(t *testing.T) {
	files, want := sample(t)
	s := open(t, files, &clock{})
	must(t, s.Purge(t.Context()), s.Close())
	s = open(t, files, &clock{})
	flipText(t, files, payload(4, 30, 500))
	if err := s.Read(channelNo(4), Range{}, func(Serial, []byte) bool { return true }); !errors.Is(err, ErrDamaged) || s.Corruptions() != 1 {
		t.Fatalf("read: %v, with %d corruptions", err, s.Corruptions())
	}
	fillChannel(t, s, 4, 61, 61, 500, Keep{}) // writes continue
	must(t, s.Close())

	s = open(t, files, &clock{})
	if d := s.Damage(); d == nil || !d.Salvaging {
		t.Fatalf("damage after a restart: %+v", d)
	}
	if err := s.Purge(t.Context()); !errors.Is(err, ErrDamaged) {
		t.Errorf("purge with quarantined files: %v", err)
	}
	salvageAll(t, s)
	must(t, s.Close())

	db, err := pebble.Open(testDir, &pebble.Options{FS: files, ReadOnly: true, Logger: logger{}})
	must(t, err)
	row, _, err := (&engine{db: db}).get([]byte{rowFormat})
	if must(t, err, db.Close()); row[0] == format {
		t.Error("an earlier release would open the incomplete archive")
	}

	s = open(t, files, &clock{})
	defer s.Close()
	d := s.Damage()
	if d == nil || d.Salvaging || d.Unknown || len(d.Channels) > 2 || len(d.Within(4, 4)) != 1 {
		t.Fatalf("damage: %+v, want channel 4 and at most one neighbor", d)
	}
	if u, _ := s.Usage(channelNo(4)); u.Count < 61-35 || read(t, s, channelNo(0), Range{}) != want[0] {
		t.Errorf("more than one block was lost: channel 4 has %d publishes", u.Count)
	}
	lost := d.Within(4, 4)[0]
	before, _ := s.Restored(lost)
	fillChannel(t, s, 4, 1, 60, 500, Keep{})
	if after, err := s.Restored(lost); before || !after {
		t.Errorf("restored: %v before the channel is written again, %v after (%v)", before, after, err)
	}
	if must(t, s.Resolve(t.Context(), d)); s.Damage() != nil {
		t.Errorf("damage after Resolve: %+v", s.Damage())
	}
}

// A write that runs into corruption is repeated on the new database.
func TestCorruptionFoundByAWrite(t *testing.T) {
	files, _ := sample(t)
	s := open(t, files, &clock{})
	must(t, s.Purge(t.Context()), s.Close())
	s = open(t, files, &clock{})
	defer s.Close()
	flipText(t, files, payload(4, 60, 500))
	write(t, s, channelNo(4), Keep{}, entry(61, "new"))
	if got := read(t, s, channelNo(4), Range{After: Serial{Ms: 60}}); got != "61=new" || s.Corruptions() != 1 {
		t.Errorf("read %q after %d corruptions", got, s.Corruptions())
	}
	write(t, s, channelNo(0), Keep{}, Entry{At: Serial{Ms: 7}}) // it is still in quarantine
	salvageAll(t, s)
	if u, _ := s.Usage(channelNo(0)); u.Count != 59 {
		t.Errorf("%d of 60 publishes are left after one was removed during the salvage", u.Count)
	}
}

// An interrupted salvage has already removed the tables that it copied, and still ends without a loss.
func TestSalvageResumes(t *testing.T) {
	const channels, size = 24, 1 << 20
	files := vfs.NewCrashableMem()
	s := open(t, files, &clock{})
	for c := range channels {
		fillChannel(t, s, c, 1, 16, size/16, Keep{})
	}
	must(t, s.Purge(t.Context()), s.use(func(e *engine) error { return e.compactRange(t.Context(), []byte{0}, []byte{255}) }), s.Close())
	paths, _ := listFiles(files, testDir, "")
	for _, path := range paths {
		if strings.Contains(path, "MANIFEST") {
			must(t, files.Remove(path))
		}
	}
	s = open(t, files, &clock{})
	dir := s.newestQuarantined()
	before, _ := listFiles(files, dir, tableSuffix)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	plan := plainSalvage
	plan.Entry = func(c Channel, at Serial, data []byte) (Entry, error) {
		if c == channelNo(channels-3) {
			cancel()
		}
		return plainSalvage.Entry(c, at, data)
	}
	if err := s.Salvage(ctx, plan); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if after, _ := listFiles(files, dir, tableSuffix); len(after) >= len(before) {
		t.Errorf("%d of %d quarantined tables are left", len(after), len(before))
	}
	must(t, s.Close())
	s = open(t, files, &clock{})
	defer s.Close()
	if salvageAll(t, s); s.Damage() != nil || s.Sums()[0].Count != channels*16 {
		t.Errorf("damage %+v, contents %+v", s.Damage(), s.Sums())
	}
}

func TestSystemErrorsAreNotDamage(t *testing.T) {
	files, _ := sample(t)
	denied := errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, tableSuffix) {
			return syscall.EACCES
		}
		return nil
	}))
	if _, err := Open(Options{Dir: testDir, FS: denied}); !errors.Is(err, syscall.EACCES) {
		t.Fatalf("open: %v", err)
	}
	s := open(t, files, &clock{})
	defer s.Close()
	if _, err := Open(Options{Dir: testDir, FS: files}); err == nil {
		t.Error("a second open succeeded")
	}
	if s.Damage() != nil || s.Corruptions() != 0 {
		t.Errorf("damage: %+v", s.Damage())
	}
}

func TestPebbleFormatIsThatOfTheReleases(t *testing.T) {
	files, _ := sample(t)
	names, _ := files.List(testDir)
	if !slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, "marker.format-version.") && strings.HasSuffix(name, ".024")
	}) {
		t.Errorf("no marker of format version 24 among %v", names)
	}
}

func TestWritesWaitForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		files := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if full.Load() && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpCreate) {
				return syscall.ENOSPC
			}
			return nil
		}))
		s, err := Open(Options{Dir: testDir, FS: files, WaitForSpace: true})
		must(t, err)
		defer s.Close()
		full.Store(true)
		time.AfterFunc(time.Minute+time.Millisecond, func() {
			if !s.OutOfSpace() || s.Stalled() < time.Minute {
				t.Errorf("out of space: %v, stalled for %v", s.OutOfSpace(), s.Stalled())
			}
			full.Store(false)
		})
		write(t, s, channelNo(1), Keep{}, entry(1, "one"))
		if got := read(t, s, channelNo(1), Range{}); got != "1=one" || full.Load() || s.OutOfSpace() {
			t.Errorf("read %q", got)
		}
	})
}

func TestTableTruncatedWhileOpen(t *testing.T) {
	for name, find := range map[string]func(*Store) error{
		"read":  func(s *Store) error { return s.Read(channelNo(1), Range{}, func(Serial, []byte) bool { return true }) },
		"scrub": func(s *Store) error { return s.Scrub(t.Context(), func(int) error { return nil }) },
		"compaction": func(s *Store) error {
			return errors.Join(s.Write(channelNo(1), Keep{}, []Entry{{At: Serial{Ms: 100}}}, nil), s.Sync(t.Context()), s.Purge(t.Context()))
		},
	} {
		dir := t.TempDir()
		s, err := Open(Options{Dir: dir})
		must(t, err)
		fillChannel(t, s, 1, 1, 100, 1000, Keep{})
		must(t, s.Purge(t.Context()))
		tables, err := listFiles(OSFS, dir, tableSuffix)
		must(t, err, os.Truncate(tables[0], 20_000))
		if err := find(s); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
		if salvageAll(t, s); s.Damage() == nil || s.Corruptions() != 1 {
			t.Errorf("%s: damage %+v after %d corruptions", name, s.Damage(), s.Corruptions())
		}
		must(t, s.Close())
	}
}
