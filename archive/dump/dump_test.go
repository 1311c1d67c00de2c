package dump

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/archive"
)

// TestNamesInTheFile: files are read by later versions, so what stands in them does not change.
func TestNamesInTheFile(t *testing.T) {
	var file bytes.Buffer
	w, err := NewWriter(&file)
	if err != nil {
		t.Fatal(err)
	}
	at := archive.Serial{Ms: 5, N: 6}
	err = errors.Join(w.Channel(archive.Channel{Hash: 1, App: "a", Name: "c"}, archive.Keep{Age: 1, Count: 2, Bytes: 3, Last: 4, Group: "g"}, archive.Serial{Ms: 7}, ""),
		w.Publish(archive.Entry{At: at, Of: []archive.Serial{{Ms: 5}}, Data: []byte("x"), Aside: true}), w.Close())
	if err != nil {
		t.Fatal(err)
	}
	zip, err := gzip.NewReader(&file)
	if err != nil {
		t.Fatal(err)
	}
	dec := msgpack.NewDecoder(zip)
	for _, want := range []string{
		`"innkeeper messages 1"`,
		`{"Channel":{"App":"a","Hash":1,"Name":"c"},"Keep":{"Age":1,"Bytes":3,"Count":2,"Group":"g","Last":4},"Sent":{"Ms":7}}`,
		`{"Entry":{"Aside":true,"At":{"Ms":5,"N":6},"Data":"eA==","Of":[{"Ms":5}]}}`,
	} {
		v, err := dec.DecodeInterface()
		if got, _ := json.Marshal(v); err != nil || string(got) != want {
			t.Errorf("%s, want %s; %v", got, want, err)
		}
	}
}

func TestDumpAndLoad(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	w, err := NewWriter(&file)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	keep := archive.Keep{Age: time.Hour, Group: "chat"}
	channels := []archive.Channel{{Hash: 1, App: "demo", Name: "chat:a"}, {Hash: 9, App: "demo", Name: "chat:b"}}
	for _, c := range channels {
		if err := w.Channel(c, keep, archive.Serial{Ms: 2}, ""); err != nil {
			t.Fatal(err)
		}
		for n := range uint16(30) {
			e := archive.Entry{At: archive.Serial{Ms: now, N: n}, Data: []byte(strings.Repeat("x", 60_000) + fmt.Sprint(c.Name, n))}
			if n > 0 {
				e.Of = []archive.Serial{{Ms: now}}
			}
			if err := w.Publish(e); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	s, err := archive.Open(archive.Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := Load(bytes.NewReader(file.Bytes()[:file.Len()-20]), s, nil); err == nil {
		t.Error("a file without its end was taken")
	}
	if _, err := Load(strings.NewReader("something else"), s, nil); err == nil {
		t.Error("another file was taken")
	}
	n, err := Load(&file, s, nil)
	if err != nil || n != (Counts{Channels: 2, Publishes: 60}) {
		t.Fatalf("loaded %+v: %v", n, err)
	}
	for _, c := range channels {
		got, changes := 0, 0
		if err := s.Read(c, archive.Range{}, func(at archive.Serial, data []byte) bool {
			if !strings.HasSuffix(string(data), fmt.Sprint("x", c.Name, at.N)) {
				t.Errorf("%s has something else at %d", c.Name, at.N)
			}
			got++
			return true
		}); err != nil {
			t.Fatal(err)
		}
		if err := s.Changes(c, archive.Serial{Ms: now}, archive.Serial{Ms: now}, func(_, _ archive.Serial, _ []byte) bool { changes++; return true }); err != nil {
			t.Fatal(err)
		}
		if got != 30 || changes != 29 {
			t.Errorf("%s has %d publishes and %d changes", c.Name, got, changes)
		}
	}
	if sums := s.Sums(); len(sums) != 1 || sums[0].Group != "chat" || sums[0].Channels != 2 {
		t.Errorf("sums are %+v", sums)
	}
}
