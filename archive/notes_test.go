package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestNotesOutlastARestartAndConflictsKeepPublishesVisible(t *testing.T) {
	t.Parallel()
	nowMs := time.Now().UnixMilli()
	at := func(n int64) Serial { return Serial{Ms: nowMs - 1000 + n} }
	opt := Options{Dir: t.TempDir(), Expired: func() Serial { return at(35) }}
	c, backlog, chat := Channel{App: "demo", Name: "chat:a"}, Keep{Age: BacklogAge, Group: BacklogGroup}, Keep{Age: time.Hour, Group: "chat"}
	// step writes to a newly opened archive, and compares the result.
	step := func(keep Keep, hidden Serial, ahead Positions, entries ...Entry) {
		t.Helper()
		s, err := Open(opt)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if err := s.await(t.Context(), op{channel: c, keep: keep, entries: entries}); err != nil {
			t.Fatal(err)
		}
		u, _ := s.Usage(c)
		if got, err := s.BeyondLimits(c); err != nil || got != hidden || u.Ahead != ahead {
			t.Fatalf("hidden up to %v with the positions %x (%v), want %v and %x", got, u.Ahead, err, hidden, ahead)
		}
	}
	data := []byte("x")
	first, second := Positions("").with(7, at(30)), Positions("").with(9, at(40))
	step(backlog, at(35), "", Entry{At: at(10), Data: data, InitialSent: at(1)}, Entry{At: at(30), Data: data}, Entry{At: at(40), Data: data})
	step(backlog, at(35), first+second, append(second.Entries(), first.Entries()...)...)
	step(chat, at(35), first+second, Entry{At: at(10), Sent: true, Rule: 7})
	step(chat, at(38), first+second, Entry{At: at(38), Data: data, Hidden: true})
	step(chat, at(38), first+second, Entry{At: at(50), Data: data, Hidden: true}) // it follows a visible publish
	step(chat, at(20).previous(), first+second, Entry{At: at(20), Data: data})    // another disk has it as visible
	step(chat, at(20).previous(), second, Entry{At: at(30), Sent: true})
}

// A salvage copies a large channel in several commits, between which the channel is trimmed.
func TestSalvageKeepsBacklogsAndNotes(t *testing.T) {
	t.Parallel()
	const publishes, size = 48, salvageBytes / 8
	chat := Keep{Age: time.Hour, Group: "chat"}
	for name, c := range map[string]struct {
		before, keep Keep
		hidden       Serial
	}{
		"only for rules":   {Keep{Age: BacklogAge, Group: BacklogGroup}, Keep{Age: BacklogAge, Group: BacklogGroup}, Serial{}},
		"hidden":           {Keep{Age: BacklogAge, Group: BacklogGroup}, chat, Serial{Ms: 40}},
		"beyond its count": {Keep{Count: 4, Group: "chat"}, Keep{Count: 4, Group: "chat"}, Serial{}},
	} {
		t.Run(name, func(t *testing.T) {
			opt := Options{Dir: testDir, FS: vfs.NewMem(), Now: func() int64 { return 1000 }, Expired: func() Serial { return Serial{Ms: 40} }}
			s, err := Open(opt)
			must(t, err)
			sent, ahead := Serial{N: 1}, Positions("").with(7, Serial{Ms: 30})
			write(t, s, channelNo(1), c.before, Entry{At: Serial{Ms: 1}, Data: []byte("x"), InitialSent: sent})
			fillChannel(t, s, 1, 2, publishes, size, c.before)
			write(t, s, channelNo(1), c.keep, ahead.Entries()...)
			flush(t, s)
			must(t, s.Close())
			paths, err := listFiles(opt.FS, testDir, "")
			must(t, err)
			for _, path := range paths {
				if strings.Contains(path, "MANIFEST") {
					must(t, opt.FS.Remove(path))
				}
			}

			s, err = Open(opt)
			must(t, err)
			defer s.Close()
			if d := s.Damage(); d == nil || !d.Salvaging {
				t.Fatalf("the damage is %+v, want a salvage", d)
			}
			salvageAll(t, s)
			u, err := s.Usage(channelNo(1))
			if err != nil || u.Count != publishes || u.Sent != sent || u.Ahead != ahead || u.Hidden != c.hidden {
				t.Errorf("%d of %d publishes are left, with the cursor %v, the positions %x, and hidden up to %v (%v)", u.Count, publishes, u.Sent, u.Ahead, u.Hidden, err)
			}
		})
	}
}
