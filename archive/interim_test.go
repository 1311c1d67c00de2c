package archive

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Publishes arrive in any order when disks are merged, and the archive is reopened in between.
func TestInterimPublishesInAnyOrder(t *testing.T) {
	t.Parallel()
	const publishes = 40
	nowMs := time.Now().UnixMilli()
	at := func(n int) Serial { return Serial{Ms: nowMs - 1000 + int64(n)} }
	opt, chat := Options{Dir: t.TempDir(), Expired: func() Serial { return at(publishes) }}, Keep{Age: time.Hour, Group: "chat"}
	isInterim := func(n int) bool { return n/4%2 == 1 }
	for seed := range 4 {
		c, order := channelNo(1), rand.New(rand.NewPCG(uint64(seed), 0)).Perm(publishes)
		c.Hash += uint64(seed)
		if seed == 0 {
			slices.Sort(order)
		}
		for part := range slices.Chunk(order, publishes/2) {
			s, err := Open(opt)
			must(t, err)
			for batch := range slices.Chunk(part, 5) {
				var entries []Entry
				for _, n := range batch {
					entries = append(entries, Entry{At: at(n), Data: []byte("x"), Interim: isInterim(n)})
				}
				write(t, s, c, chat, entries...)
			}
			flush(t, s)
			must(t, s.Close())
		}
		s, err := Open(opt)
		must(t, err)
		u, err := s.Usage(c)
		must(t, err)
		if got := len(u.Interim.list()); seed == 0 && got != publishes/8 {
			t.Errorf("the channel has %d ranges, want %d", got, publishes/8)
		}
		for _, r := range []Range{{}, {Backwards: true}, {After: at(5), Until: at(29)}, {After: at(3), Until: at(7)}, {After: at(7), Until: at(11), Backwards: true}} {
			var got, want []Serial
			must(t, s.Read(c, r, func(found Serial, _ []byte) bool {
				if !isInterim(int(found.Ms - at(0).Ms)) {
					want = append(want, found)
				}
				return true
			}))
			_, interim, err := s.Hidden(c, u)
			must(t, err)
			for _, part := range interim.Outside(r) {
				must(t, s.Read(c, part, func(found Serial, _ []byte) bool { got = append(got, found); return true }))
			}
			if !slices.Equal(got, want) {
				t.Errorf("seed %d: clients read %v of %v, want %v", seed, got, r, want)
			}
		}
		must(t, s.Close())
	}
}

func TestInterimPublishesInMemoryStayVisible(t *testing.T) {
	t.Parallel()
	s, err := Open(Options{Dir: t.TempDir(), Now: func() int64 { return 1000 }, Expired: func() Serial { return Serial{Ms: 25} }})
	must(t, err)
	defer s.Close()
	for ms := int64(10); ms <= 40; ms += 10 {
		write(t, s, channelNo(1), Keep{Age: time.Hour, Group: "chat"}, Entry{At: Serial{Ms: ms}, Data: []byte("x"), Interim: ms == 20 || ms == 30})
	}
	flush(t, s)
	if u, err := s.Usage(channelNo(1)); err != nil || !u.Interim.Contains(Serial{Ms: 20}) || u.Interim.Contains(Serial{Ms: 30}) {
		t.Errorf("the interim publishes are %v (%v), want only that at 20 ms", u.Interim.list(), err)
	}
}
