package archive

import (
	"testing"
	"time"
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
