package archive

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func openWithOverhead(t *testing.T, fs FS, stored *atomic.Bool) *Store {
	s, err := Open(Options{
		Dir: "archive", Now: func() int64 { return 1 << 30 }, Every: time.Millisecond, FS: fs,
		Appends: Appends{Added: testAppendBytes}, Provisional: func() bool { return !stored.Load() },
	})
	must(t, err)
	return s
}

func countedInSums(s *Store) (n int64) {
	for _, sum := range s.Sums() {
		n += sum.Bytes - sum.Overhead
	}
	return n
}

// countedByReading computes the size of a channel from its publishes.
func countedByReading(t *testing.T, s *Store, c Channel) (n int64) {
	must(t, s.Read(c, Range{}, func(at Serial, data []byte) bool {
		if isTestAppend(data) {
			n += int64(testAppendBytes(data))
		} else {
			n += int64(len(entryKey(1, at)) + len(data))
		}
		return true
	}))
	return n
}

func TestOverheadFollowsAllWrites(t *testing.T) {
	const upgradeAt = 15
	for seed := range uint64(10) {
		var stored atomic.Bool
		random, fs, c := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem(), channelNo(1)
		s := openWithOverhead(t, fs, &stored)
		for step := range int64(50) {
			keep := Keep{Bytes: int64(seed % 2 * 400), Group: fmt.Sprint(step / 7)}
			var batch []Entry
			for range random.IntN(20) {
				at := 10 + 10*step + random.Int64N(30) // some replace or remove a publish
				added := appendEntry(at, 1, fmt.Sprint(random.IntN(1000)))
				batch = append(batch, []Entry{added, added, entry(at, "message"), {At: added.At}}[random.IntN(4)])
			}
			write(t, s, c, keep, batch...)
			switch random.IntN(12) {
			case 0:
				must(t, s.Erase(c, nil))
			case 1, 2:
				must(t, s.Close())
				s = openWithOverhead(t, fs, &stored)
			}
			stored.Store(step >= upgradeAt)
			write(t, s, c, keep) // it schedules the trim
			write(t, s, c, keep)
			want := countedByReading(t, s, c)
			if keep.Bytes > 0 && want > keep.Bytes+keep.Bytes/slack {
				t.Fatalf("seed %d, step %d: %d bytes were kept", seed, step, want)
			}
			if !stored.Load() {
				want = storedState(t, s).Bytes
			}
			st := storedState(t, s)
			if sums, row := countedInSums(s), st.Bytes-st.Overhead; sums != want || row != want {
				t.Fatalf("seed %d, step %d: the sums have %d bytes and the row %d, want %d", seed, step, sums, row, want)
			}
		}
		must(t, s.Close())
	}
}

func TestOverheadOfOlderRowsIsCounted(t *testing.T) {
	var stored atomic.Bool
	fs, keep := vfs.NewMem(), Keep{Bytes: 2 * trimMax}
	s := openWithOverhead(t, fs, &stored)
	write(t, s, channelNo(1), keep, slices.Concat([]Entry{entry(1, "question")}, answerEntries(2, trimMax+5000, "a"))...)
	write(t, s, channelNo(2), keep, answerEntries(2, 10, "b")...)
	must(t, s.Close())
	s = openWithOverhead(t, fs, &stored)
	defer s.Close()
	write(t, s, channelNo(1), keep) // it seems too large until it has been counted
	write(t, s, channelNo(1), keep) // counting takes two batches
	write(t, s, channelNo(1), keep)
	if st := storedState(t, s); st.overhead.complete() {
		t.Fatalf("version 0.8 cannot read the row %+v", st)
	}
	stored.Store(true)
	want := countedByReading(t, s, channelNo(1)) + countedByReading(t, s, channelNo(2))
	wait(t, func() bool { return countedInSums(s) == want })
	if st := storedState(t, s); st.Trimmed != (Serial{}) {
		t.Errorf("the channel was trimmed: %+v", st)
	}
}

func TestLargeExtrasOfAppendsCount(t *testing.T) {
	var stored atomic.Bool
	stored.Store(true)
	s := openWithOverhead(t, vfs.NewMem(), &stored)
	defer s.Close()
	write(t, s, channelNo(1), Keep{}, appendEntry(2, 1, strings.Repeat("e", 10_000)+" x"))
	if got := countedInSums(s); got < 10_000-maxOverhead {
		t.Errorf("an append with 10,000 bytes of extras counts for %d", got)
	}
}
