package archive

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// In these tests, "-" is a publish that is no message.
func openWithOthers(t *testing.T, fs FS, storeCounts bool) *Store {
	s, err := Open(Options{
		Dir: "archive", Now: func() int64 { return 1 << 30 }, Every: time.Millisecond, FS: fs, Provisional: func() bool { return !storeCounts },
		Kind: func(data []byte) Kind { return map[bool]Kind{true: Aside}[bytes.Equal(data, []byte("-"))] },
	})
	must(t, err)
	return s
}

func otherEntries(from, n int64) (list []Entry) {
	for i := range n {
		list = append(list, entry(from+i, "-"))
	}
	return list
}

// settle returns what a channel has after the trims that are due. Each precedes the next batch.
func settle(t *testing.T, s *Store, keep Keep) (messages, others int) {
	for range 3 {
		write(t, s, channelNo(1), keep)
	}
	must(t, s.Read(channelNo(1), Range{}, func(_ Serial, data []byte) bool {
		if string(data) == "-" {
			others++
		} else {
			messages++
		}
		return true
	}))
	return messages, others
}

func TestOnlyMessagesCount(t *testing.T) {
	for _, storeCounts := range []bool{false, true} {
		fs, c, keep := vfs.NewMem(), channelNo(1), Keep{Count: 4}
		s := openWithOthers(t, fs, storeCounts)
		expect := func(when string, wantMessages, wantOthers int) {
			t.Helper()
			if messages, others := settle(t, s, keep); messages != wantMessages || others != wantOthers {
				t.Fatalf("%s, the channel has %d messages and %d others, want %d and %d", when, messages, others, wantMessages, wantOthers)
			}
		}
		write(t, s, c, keep, entry(1, "a"), entry(2, "b"), entry(3, "c"), entry(4, "d"))
		write(t, s, c, keep, otherEntries(10, 30)...)
		expect("after 30 openings", 4, 30)
		must(t, s.Close())

		s = openWithOthers(t, fs, storeCounts)
		if stored := storedState(t, s).others; stored.complete() != storeCounts {
			t.Fatalf("the row has %+v, and storeCounts is %v", stored, storeCounts)
		}
		write(t, s, c, keep, entry(100, "e"))
		expect("after a restart and a fifth message", 4, 30)
		if text := read(t, s, c, Range{}); strings.Contains(text, "a") {
			t.Fatalf("the oldest message remains: %s", text)
		}
		write(t, s, c, keep, otherEntries(200, 2*minFreeOthers)...)
		expect("after a flood", 0, int(keep.Count+keep.freeOthers()))
		must(t, s.Close())
	}
}

func TestCountOfOthersFollowsAllWrites(t *testing.T) {
	random, c, keep := rand.New(rand.NewPCG(1, 0)), channelNo(1), Keep{Count: 6}
	s := openWithOthers(t, vfs.NewMem(), true)
	defer s.Close()
	for now := int64(100); now < 400; now += 3 {
		var batch []Entry
		for range 5 {
			e := entry(now-random.Int64N(20), []string{"-", "-", "message"}[random.IntN(3)])
			if random.IntN(8) == 0 {
				e.Data = nil
			}
			batch = append(batch, e)
		}
		write(t, s, c, keep, batch...)
		messages, others := settle(t, s, keep)
		if counted := storedState(t, s).others.n; counted != int64(others) || messages > 6 {
			t.Fatalf("at %d, counted %d of %d others, beside %d messages", now, counted, others, messages)
		}
	}
}
