package archive

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"
)

// clock is a time that tests move.
type clock struct{ ms atomic.Int64 }

func (c *clock) now() int64 { return c.ms.Load() }

func open(t testing.TB, fs vfs.FS, c *clock) *Store {
	t.Helper()
	s, err := Open(Options{Dir: "archive", Now: c.now, Every: time.Millisecond, FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// write waits until entries are on disk.
func write(t testing.TB, s *Store, c Channel, keep Keep, entries ...Entry) {
	t.Helper()
	done := make(chan error, 1)
	if err := s.Write(c, keep, entries, func(err error) { done <- err }); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func entry(ms int64, text string, of ...int64) Entry {
	e := Entry{At: Serial{Ms: ms}, Data: []byte(text)}
	for _, o := range of {
		e.Of = append(e.Of, Serial{Ms: o})
	}
	return e
}

// read is what a range has, as text.
func read(t testing.TB, s *Store, c Channel, r Range) string {
	t.Helper()
	var list []string
	if err := s.Read(c, r, func(at Serial, data []byte) bool {
		list = append(list, fmt.Sprintf("%d=%s", at.Ms, data))
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return strings.Join(list, " ")
}

func TestReadsInOrder(t *testing.T) {
	s := open(t, vfs.NewMem(), &clock{})
	defer s.Close()
	a, b := Channel{1, "app", "a"}, Channel{1, "app", "a\x00b"}
	write(t, s, a, Keep{}, entry(10, "one"), entry(20, "two"), entry(30, "three"))
	write(t, s, b, Keep{}, entry(15, "other"))
	for _, c := range []struct {
		r    Range
		want string
	}{
		{Range{}, "10=one 20=two 30=three"},
		{Range{Backwards: true}, "30=three 20=two 10=one"},
		{Range{After: Serial{Ms: 10}}, "20=two 30=three"},
		{Range{Until: Serial{Ms: 20}, Backwards: true}, "20=two 10=one"},
		{Range{After: Serial{Ms: 30}}, ""},
	} {
		if got := read(t, s, a, c.r); got != c.want {
			t.Errorf("%+v: %q, want %q", c.r, got, c.want)
		}
	}
	if got := read(t, s, Channel{2, "app", "a"}, Range{}); got != "" {
		t.Errorf("a channel that was never written to has %q", got)
	}
}

func TestChangesAreFoundByWhatTheyChange(t *testing.T) {
	c, now := Channel{7, "app", "chat"}, &clock{}
	now.ms.Store(100)
	s := open(t, vfs.NewMem(), now)
	defer s.Close()
	keep := Keep{Age: 80 * time.Millisecond}
	write(t, s, c, keep, entry(30, "a"), entry(40, "b"), entry(50, "edit b", 40), entry(60, "edit a", 30), entry(70, "edit b again", 40))
	changes := func(from, to int64) string {
		var list []string
		if err := s.Changes(c, Serial{Ms: from}, Serial{Ms: to}, func(of, at Serial, data []byte) bool {
			list = append(list, fmt.Sprintf("%d<%s", of.Ms, data))
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return strings.Join(list, ", ")
	}
	if got := changes(30, 40); got != "30<edit a, 40<edit b, 40<edit b again" {
		t.Error(got)
	}
	if got := changes(40, 40); got != "40<edit b, 40<edit b again" {
		t.Error(got)
	}
	now.ms.Store(120) // a is too old, by more than the slack
	wait(t, func() bool { return read(t, s, c, Range{Until: Serial{Ms: 40}}) == "40=b" && changes(0, 39) == "" })
}

// wait polls what the writer does by itself.
func wait(t testing.TB, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it did not come about")
		}
	}
}

// model is what an archive is to have.
type model map[Channel]map[Serial]string

func (m model) check(t interface {
	Helper()
	Fatalf(string, ...any)
}, s *Store) {
	t.Helper()
	sums := map[string]Usage{}
	seen := 0
	var before Channel
	if err := s.Channels(0, 1<<64-1, Channel{}, func(c Channel, u Usage) bool {
		if c.Hash < before.Hash {
			t.Fatalf("channels out of order: %v behind %v", c, before)
		}
		before = c
		seen++
		var count, size int64
		var sum uint64
		if err := s.Read(c, Range{}, func(at Serial, data []byte) bool {
			if want, there := m[c][at]; !there || want != string(data) {
				t.Fatalf("%v has %q at %v, want %q", c, data, at, want)
			}
			count++
			n := int64(9 + serialBytes + len(data))
			size += n
			sum += digest(at, n)
			return true
		}); err != nil {
			t.Fatalf("%v", err)
		}
		if int(count) != len(m[c]) || u != (Usage{Channels: 1, Count: count, Bytes: size, Digest: sum, Keep: u.Keep}) {
			t.Fatalf("%v has %d publishes of %d, and says %+v; its bytes are %d", c, count, len(m[c]), u, size)
		}
		all := sums[c.App]
		all.add(u, 1)
		sums[c.App] = all
		return true
	}); err != nil {
		t.Fatalf("%v", err)
	}
	for c := range m {
		if len(m[c]) == 0 {
			delete(m, c)
		}
	}
	if seen != len(m) {
		t.Fatalf("%d channels, want %d", seen, len(m))
	}
	for _, sum := range s.Sums() {
		if sum.Usage != sums[sum.App] {
			t.Fatalf("%+v, want %+v", sum, sums[sum.App])
		}
		delete(sums, sum.App)
	}
	if len(sums) > 0 {
		t.Fatalf("no sums of %v", sums)
	}
}

// TestKeepsWhatWasConfirmed writes, replaces, removes and erases at random, loses power, and looks for all that was confirmed.
func TestKeepsWhatWasConfirmed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewCrashableMem()
		now := &clock{}
		opt := Options{Dir: "archive", Now: now.now, Every: time.Hour, FS: fs}
		s, err := Open(opt)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		m := model{}
		for range rapid.IntRange(1, 12).Draw(t, "rounds") {
			done := make(chan error, 64)
			writes := rapid.IntRange(1, 20).Draw(t, "writes")
			for range writes {
				c := Channel{uint64(rapid.IntRange(1, 3).Draw(t, "hash")), "app" + string(rune('a'+rapid.IntRange(0, 1).Draw(t, "app"))), "n"}
				if rapid.IntRange(0, 9).Draw(t, "erase") == 0 {
					delete(m, c)
					if err := s.Erase(c, func(err error) { done <- err }); err != nil {
						t.Fatal(err)
					}
					continue
				}
				var entries []Entry
				for range rapid.IntRange(1, 4).Draw(t, "entries") {
					e := entry(int64(rapid.IntRange(1, 12).Draw(t, "ms")), strings.Repeat("x", rapid.IntRange(1, 9).Draw(t, "size")))
					if m[c] == nil {
						m[c] = map[Serial]string{}
					}
					if rapid.IntRange(0, 4).Draw(t, "remove") == 0 {
						e.Data = nil
						delete(m[c], e.At)
					} else {
						m[c][e.At] = string(e.Data)
					}
					entries = append(entries, e)
				}
				if err := s.Write(c, Keep{Group: "g"}, entries, func(err error) { done <- err }); err != nil {
					t.Fatal(err)
				}
			}
			for range writes {
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}
			m.check(t, s)
			if rapid.Bool().Draw(t, "power fails") {
				rng := rand.New(rand.NewPCG(1, uint64(writes)))
				opt.FS = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rapid.SampledFrom([]int{0, 50, 100}).Draw(t, "kept"), RNG: rng})
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				fs = opt.FS.(*vfs.MemFS)
				if s, err = Open(opt); err != nil {
					t.Fatal(err)
				}
				m.check(t, s)
			}
		}
	})
}

func TestBoundsAreKept(t *testing.T) {
	now := &clock{}
	now.ms.Store(1000)
	s := open(t, vfs.NewMem(), now)
	defer s.Close()
	aged, few, small := Channel{1, "a", "aged"}, Channel{2, "a", "few"}, Channel{3, "b", "small"}
	for i := range 100 {
		at := int64(1000 + i)
		write(t, s, aged, Keep{Age: 40 * time.Millisecond}, entry(at, "x"))
		write(t, s, few, Keep{Count: 10}, entry(at, "x"))
		write(t, s, small, Keep{Bytes: 400}, entry(at, "x"))
	}
	count := func(c Channel) int64 {
		u, err := s.Usage(c)
		if err != nil {
			t.Fatal(err)
		}
		return u.Count
	}
	wait(t, func() bool { return count(few) <= 11 && count(few) >= 10 && count(small) <= 22 && count(small) >= 20 })
	if count(aged) != 100 {
		t.Fatalf("%d", count(aged))
	}
	now.ms.Store(1100)
	wait(t, func() bool { return read(t, s, aged, Range{Until: Serial{Ms: 1059}}) == "" })
	if n := count(aged); n != 40 {
		t.Fatalf("%d of the last 40 ms are left", n)
	}
	// A shorter age applies to what is there.
	write(t, s, aged, Keep{Age: 10 * time.Millisecond}, entry(1100, "x"))
	wait(t, func() bool { return count(aged) == 11 })
	now.ms.Store(2000)
	wait(t, func() bool { return count(aged) == 0 })
	if err := s.Channels(0, 1, Channel{}, func(c Channel, _ Usage) bool { t.Errorf("%v is left", c); return true }); err != nil {
		t.Fatal(err)
	}
}

// TestTooOldAndTooMany: a channel may have both at once, as when messages come from another node or a backup. None is counted as removed
// twice.
func TestTooOldAndTooMany(t *testing.T) {
	now := &clock{}
	now.ms.Store(10_000)
	s := open(t, vfs.NewMem(), now)
	defer s.Close()
	c, keep := Channel{1, "a", "c"}, Keep{Age: time.Second, Count: 3}
	write(t, s, c, keep, entry(1, "a"), entry(2, "b"), entry(3, "c"), entry(9990, "d"), entry(9991, "e"))
	wait(t, func() bool { return read(t, s, c, Range{Until: Serial{Ms: 3}}) == "" })
	if got := read(t, s, c, Range{}); got != "9990=d 9991=e" {
		t.Errorf("%q is left", got)
	}
	if u, err := s.Usage(c); err != nil || u.Count != 2 {
		t.Errorf("%+v is counted, %v", u, err)
	}
	now.ms.Store(20_000)
	wait(t, func() bool { return read(t, s, c, Range{}) == "" })
}

// TestTheNewestStaysLonger: where the last publish is kept for longer than the others, it goes when there is a newer one or its own time is
// over.
func TestTheNewestStaysLonger(t *testing.T) {
	now, fs := &clock{}, vfs.NewMem()
	now.ms.Store(1000)
	s := open(t, fs, now)
	defer func() { s.Close() }()
	c, keep := Channel{1, "a", "c"}, Keep{Age: 10 * time.Millisecond, Bytes: 60, Last: time.Second}
	write(t, s, c, keep, entry(1000, "one"), entry(1001, "two"))
	now.ms.Store(1500)
	wait(t, func() bool { return read(t, s, c, Range{}) == "1001=two" })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, fs, now)
	if u, err := s.Usage(c); u.Trimmed != (Serial{Ms: 1000}) || err != nil {
		t.Errorf("%v was removed last, %v", u.Trimmed, err)
	}
	write(t, s, c, keep, entry(1500, strings.Repeat("x", 100)))
	wait(t, func() bool { return read(t, s, c, Range{Until: Serial{Ms: 1499}}) == "" })
	now.ms.Store(2500)
	write(t, s, Channel{2, "a", "other"}, keep, entry(2500, "x")) // the writer has looked at what is too old
	if got := read(t, s, c, Range{}); got == "" {
		t.Error("the newest is gone before its time")
	}
	now.ms.Store(2600)
	wait(t, func() bool { return read(t, s, c, Range{}) == "" })

	// A change is no newer message, but part of the one that it changes.
	keep = Keep{Age: time.Second, Count: 1, Last: time.Second}
	write(t, s, c, keep, entry(2600, "a"), entry(2601, "edit", 2600), entry(2602, "edit", 2600))
	write(t, s, c, keep, entry(2603, "edit", 2600))
	write(t, s, c, keep, Entry{At: Serial{Ms: 2604}, Data: []byte("somebody left"), Aside: true})
	write(t, s, Channel{2, "a", "other"}, keep, entry(2603, "x"))
	if got := read(t, s, c, Range{}); !strings.HasPrefix(got, "2600=a 2601=edit") {
		t.Errorf("%q is left of an edited message", got)
	}
	write(t, s, c, keep, entry(2700, "b"))
	wait(t, func() bool { return read(t, s, c, Range{}) == "2700=b" })
}

// TestTheNewestIsFound: also when a newer message was removed, and when only then the newest is to be kept for longer. Who came and left
// since does not stay with it.
func TestTheNewestIsFound(t *testing.T) {
	now := &clock{}
	now.ms.Store(1000)
	s, err := Open(Options{Dir: "archive", Now: now.now, Every: time.Millisecond, FS: vfs.NewMem(), Kind: func(data []byte) Kind {
		switch string(data) {
		case "edit":
			return Change
		case "left":
			return Aside
		}
		return Message
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c, keep := Channel{1, "a", "c"}, Keep{Age: time.Second}
	members := func(from, n int64) (list []Entry) {
		for i := range n {
			list = append(list, Entry{At: Serial{Ms: from, N: uint16(i)}, Data: []byte("left"), Aside: true})
		}
		return list
	}
	write(t, s, c, keep, entry(1000, "a"), entry(1001, "b"), entry(1002, "edit", 1001))
	write(t, s, c, keep, members(1003, 2)...)
	keep.Last = time.Hour
	write(t, s, c, keep, entry(1004, "c"), entry(1005, "d"))
	write(t, s, c, keep, Entry{At: Serial{Ms: 1005}})
	write(t, s, c, keep, Entry{At: Serial{Ms: 1004}})
	now.ms.Store(10_000)
	wait(t, func() bool { return read(t, s, c, Range{}) == "1001=b 1002=edit 1003=left 1003=left" })
	write(t, s, c, keep, members(2000, 2*thinFrom)...)
	write(t, s, c, keep, members(9500, 2)...)
	wait(t, func() bool { return read(t, s, c, Range{}) == "1001=b 1002=edit 9500=left 9500=left" })
	if u, err := s.Usage(c); err != nil || u.Count != 4 {
		t.Errorf("%+v is counted, %v", u, err)
	}

	c.Name, keep = "last alone", Keep{Age: time.Hour, Count: 1, Last: time.Hour}
	write(t, s, c, keep, entry(10_000, "a"))
	for i := range int64(3 * thinFrom / 10) {
		write(t, s, c, keep, members(10_001+i, 10)...)
	}
	wait(t, func() bool { u, err := s.Usage(c); return err == nil && u.Count <= thinFrom+1 })
	if got := read(t, s, c, Range{}); !strings.HasPrefix(got, "10000=a") {
		t.Errorf("%.20q is left", got)
	}
	whole, err := s.Digest(c, Range{})
	if u, _ := s.Usage(c); err != nil || whole.Sum != u.Digest || whole.Count != u.Count {
		t.Errorf("the digest is %+v, %v; the channel says %+v", whole, err, u)
	}
}

func TestLargest(t *testing.T) {
	s := open(t, vfs.NewMem(), &clock{})
	defer s.Close()
	for i := range 50 {
		write(t, s, Channel{uint64(i), "a", fmt.Sprint(i)}, Keep{}, entry(1, strings.Repeat("x", i*7%50)))
	}
	for most, want := range map[int]string{0: "", 3: "7 14 21", 60: "7 14 21"} {
		list, err := s.Largest(most)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range list[:min(3, len(list))] {
			got = append(got, p.Name)
		}
		if strings.Join(got, " ") != want || len(list) != min(most, 50) {
			t.Errorf("the largest %d are %v, want %q…", most, list, want)
		}
	}
}

// Others who can read the data directory cannot read messages, whoever makes the archive.
func TestDirectoryIsPrivate(t *testing.T) {
	dir := t.TempDir() + "/messages"
	s, err := Open(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("it has the mode %v, %v; want 0700", info.Mode().Perm(), err)
	}
}

func TestMarksAndCheckpoint(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(Options{Dir: dir + "/a"})
	if err != nil {
		t.Fatal(err)
	}
	c := Channel{1, "app", "a"}
	write(t, s, c, Keep{}, entry(1, "one"))
	done := make(chan error, 1)
	if err := s.SetMark("copy", []byte("whole"), func(err error) { done <- err }); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if err := s.Checkpoint(dir + "/b"); err != nil {
		t.Fatal(err)
	}
	write(t, s, c, Keep{}, entry(2, "two"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Write(c, Keep{}, nil, nil); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
	if s, err = Open(Options{Dir: dir + "/b"}); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	mark, err := s.Mark("copy")
	if got := read(t, s, c, Range{}); got != "1=one" || string(mark) != "whole" || err != nil {
		t.Errorf("%q %q %v", got, mark, err)
	}
}

func TestQueueIsBounded(t *testing.T) {
	s := open(t, vfs.NewMem(), &clock{})
	defer s.Close()
	s.opt.Queue = 10_000
	var refused int
	for i := range 1000 {
		if err := s.Write(Channel{1, "a", "a"}, Keep{}, []Entry{{At: Serial{Ms: int64(i + 1)}, Data: make([]byte, 9000)}}, nil); errors.Is(err, ErrBusy) {
			refused++
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}

func FuzzKeys(f *testing.F) {
	f.Add(uint64(1), "app", "name", "app", "nam")
	f.Add(uint64(1), "a\x00", "\xff", "a", "\x00\xff")
	f.Fuzz(func(t *testing.T, hash uint64, app, name, app2, name2 string) {
		a, b := Channel{hash, app, name}, Channel{hash, app2, name2}
		got, err := parseChannel(channelKey(a))
		if err != nil || got != a {
			t.Fatalf("%v became %v: %v", a, got, err)
		}
		order := strings.Compare(app, app2)
		if order == 0 {
			order = strings.Compare(name, name2)
		}
		if bytes.Compare(channelKey(a), channelKey(b)) != order {
			t.Fatalf("%q %q and %q %q are out of order", app, name, app2, name2)
		}
	})
}

// BenchmarkStored has as many messages as ARCHIVE_MESSAGES says (100,000), in a tenth of a hundredth as many channels, and says
// what a publish and a page cost then.
func BenchmarkStored(b *testing.B) {
	messages := 100_000
	if n := os.Getenv("ARCHIVE_MESSAGES"); n != "" {
		if _, err := fmt.Sscan(n, &messages); err != nil {
			b.Fatal(err)
		}
	}
	s, err := Open(Options{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	channels := max(messages/100, 1)
	channel := func(i int) Channel {
		return Channel{uint64(i) * 0x9e3779b97f4a7c15, "app", fmt.Sprintf("room:%d", i)}
	}
	data := make([]byte, 200)
	rng := rand.NewChaCha8([32]byte{})
	ms := time.Now().UnixMilli()
	put := func(i int, done func(error)) {
		ms++
		_, _ = rng.Read(data[:100]) // half of it can be compressed
		e := []Entry{{At: Serial{Ms: ms}, Data: slices.Clone(data)}}
		for errors.Is(s.Write(channel(i), Keep{Age: 72 * time.Hour}, e, done), ErrBusy) {
			time.Sleep(time.Millisecond)
		}
	}
	begun := time.Now()
	for i := range messages {
		put(i%channels, nil)
	}
	b.Logf("%d messages in %d channels written in %v, %d MB on disk", messages, channels, time.Since(begun), s.DiskBytes()>>20)
	b.Run("publish", func(b *testing.B) {
		wrote := make(chan error, 1024)
		for i := range b.N {
			put(i*7919%channels, func(err error) { wrote <- err })
			if i >= 1000 {
				<-wrote
			}
		}
	})
	b.Run("page", func(b *testing.B) {
		for i := range b.N {
			n := 0
			if err := s.Read(channel(i*7919%channels), Range{Backwards: true}, func(Serial, []byte) bool { n++; return n < 100 }); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// Who reads why the disk failed can tell that it is full.
func TestReasonOfFailure(t *testing.T) {
	var got error
	l := logger{&Options{Dir: "messages", Fatal: func(err error) { got = err }}}
	l.Fatalf("MANIFEST sync failed: %v", &os.PathError{Op: "sync", Path: "MANIFEST-1", Err: syscall.ENOSPC})
	if want := "message store in messages: sync MANIFEST-1: no space left on device"; !errors.Is(got, syscall.ENOSPC) || got.Error() != want {
		t.Errorf("the reason is %v, want %s", got, want)
	}
	if l.Fatalf("table %d is %s", 7, "broken"); got.Error() != "message store in messages: table 7 is broken" {
		t.Errorf("the reason is %v", got)
	}
}
