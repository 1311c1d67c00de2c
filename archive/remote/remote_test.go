package remote

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"innkeeper/archive"
)

func open(t *testing.T) *archive.Store {
	t.Helper()
	s, err := archive.Open(archive.Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func write(t *testing.T, s *archive.Store, c archive.Channel, entries ...archive.Entry) {
	t.Helper()
	done := make(chan error, 1)
	if err := s.Write(c, archive.Keep{}, entries, func(err error) { done <- err }); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// all is everything that a source has, as text.
func all(t *testing.T, s Source, backwards bool) string {
	t.Helper()
	var b strings.Builder
	if err := s.Channels(0, 1<<64-1, archive.Channel{}, func(c archive.Channel, u archive.Usage) bool {
		fmt.Fprintf(&b, "%s(%d):", c.Name, u.Count)
		if err := s.Read(c, archive.Range{Backwards: backwards}, func(at archive.Serial, data []byte) bool {
			fmt.Fprintf(&b, " %d/%d=%d", at.Ms, at.N, len(data))
			return true
		}); err != nil {
			t.Fatal(err)
		}
		if err := s.Changes(c, archive.Serial{}, archive.Serial{Ms: 1 << 40}, func(of, at archive.Serial, _ []byte) bool {
			fmt.Fprintf(&b, " %d<%d", of.Ms, at.Ms)
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestFetchBringsInLine(t *testing.T) {
	theirs, mine := open(t), open(t)
	one, two, three := archive.Channel{Hash: 1, App: "a", Name: "one"}, archive.Channel{Hash: 2, App: "a", Name: "two"}, archive.Channel{Hash: 3, App: "a", Name: "three"}
	for i := range 30 { // several answers
		e := archive.Entry{At: archive.Serial{Ms: 10, N: uint16(i)}, Data: make([]byte, 40<<10)}
		if i > 0 {
			e.Of = []archive.Serial{{Ms: 10}}
		}
		write(t, theirs, one, e)
	}
	write(t, theirs, two, archive.Entry{At: archive.Serial{Ms: 5}, Data: []byte("same")})
	write(t, mine, two, archive.Entry{At: archive.Serial{Ms: 5}, Data: []byte("same")})
	write(t, theirs, three, archive.Entry{At: archive.Serial{Ms: 5}, Data: []byte("acknowledged")})
	write(t, mine, three, archive.Entry{At: archive.Serial{Ms: 6}, Data: []byte("never was")}, archive.Entry{At: archive.Serial{Ms: 100}, Data: []byte("new")})
	// The first message of a channel came only here, and nobody was told.
	for hash, name := range []string{"first", "", "", "", "last"} {
		if name != "" {
			write(t, mine, archive.Channel{Hash: uint64(hash), App: "a", Name: name}, archive.Entry{At: archive.Serial{Ms: 7}, Data: []byte("never was")})
		}
	}
	write(t, theirs, two, archive.Entry{At: archive.Serial{Ms: 5}, Sent: true}, archive.Entry{At: archive.Serial{Ms: 4}, Trimmed: true})
	asked := 0
	far := Archive{Ask: func(q []byte) ([]byte, error) { asked++; return Serve(theirs, q) }}
	for _, backwards := range []bool{false, true} {
		if got, want := all(t, far, backwards), all(t, theirs, backwards); got != want {
			t.Errorf("from afar there is\n%s, want\n%s", got, want)
		}
	}
	channels := int64(0)
	plan := Plan{
		Last: 1<<64 - 1, Until: archive.Serial{Ms: 50},
		Entry: func(_ archive.Channel, at archive.Serial, data []byte) (archive.Entry, error) {
			e := archive.Entry{At: at, Data: data}
			if at.N > 0 {
				e.Of = []archive.Serial{{Ms: 10}}
			}
			return e, nil
		},
		Keep: func(archive.Channel) (archive.Keep, bool) { return archive.Keep{}, true },
		Done: func(n, _ int64) { channels += n },
	}
	if err := Fetch(context.Background(), mine, far, plan); err != nil {
		t.Fatal(err)
	}
	write(t, theirs, three, archive.Entry{At: archive.Serial{Ms: 100}, Data: []byte("new")})
	if got, want := all(t, mine, false), all(t, theirs, false); got != want || channels != 5 {
		t.Errorf("%d channels were fetched; there is\n%s, want\n%s", channels, got, want)
	}
	if u, err := mine.Usage(two); err != nil || u.Sent.Ms != 5 || u.Trimmed.Ms != 4 {
		t.Errorf("of a channel that is the same, %+v is known, %v", u, err)
	}
	if asked = 0; Fetch(context.Background(), mine, far, plan) != nil || asked != 1 {
		t.Errorf("%d requests when nothing is missing", asked)
	}
}

// One message that is missing in a long history transfers its piece, not all of it.
func TestFetchTransfersPieces(t *testing.T) {
	theirs, mine := open(t), open(t)
	c := archive.Channel{Hash: 1, App: "a", Name: "long"}
	entries := func(n int) (list []archive.Entry) {
		for i := range n {
			list = append(list, archive.Entry{At: archive.Serial{Ms: int64(i)}, Data: make([]byte, 100)})
		}
		return list
	}
	const all = 20_000
	write(t, theirs, c, entries(all)...)
	write(t, mine, c, append(entries(all)[:all/2], entries(all)[all/2+1:]...)...)
	write(t, mine, c, archive.Entry{At: archive.Serial{Ms: all + 1}, Data: []byte("never was")})
	sent, asked := 0, 0
	far := Archive{Ask: func(q []byte) ([]byte, error) {
		asked++
		b, err := Serve(theirs, q)
		sent += len(b)
		return b, err
	}}
	plan := Plan{
		Last: 1<<64 - 1, Until: archive.Serial{Ms: 2 * all},
		Entry: func(_ archive.Channel, at archive.Serial, data []byte) (archive.Entry, error) {
			return archive.Entry{At: at, Data: data}, nil
		},
		Keep: func(archive.Channel) (archive.Keep, bool) { return archive.Keep{}, true },
	}
	if err := Fetch(context.Background(), mine, far, plan); err != nil {
		t.Fatal(err)
	}
	if sent >= all*100/10 {
		t.Errorf("%d bytes in %d answers", sent, asked)
	}
	a, _ := theirs.Usage(c)
	if b, err := mine.Usage(c); a != b || err != nil {
		t.Errorf("there is %+v, want %+v (%v)", b, a, err)
	}
}
