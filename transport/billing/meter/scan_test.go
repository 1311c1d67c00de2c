package meter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// filed compacts the log, and returns an archive that counts the reads of each file.
func (s *site) filed() (a *Archive, files map[BlockFile][]byte, reads map[BlockFile]int) {
	s.log.compact(s.t, s.nowMs, 1)
	a, files, reads = NewArchive(s.log), map[BlockFile][]byte{}, map[BlockFile]int{}
	for key, p := range s.log.tables[TableBlocks] {
		file, _, _ := FileOf(Stored{key, p.Value})
		files[file], p.Value = p.Value, file.Reference()
		s.log.put(p)
	}
	a.ReadFile = func(file BlockFile) ([]byte, error) {
		reads[file]++
		if files[file] == nil {
			return nil, errors.New("the file is lost")
		}
		return files[file], nil
	}
	return a, files, reads
}

// The index must not hide a minute, whichever coarser intervals have expired or are lost.
func TestIndexSkipsOnlyIdleWindows(t *testing.T) {
	for seed := range uint64(12) {
		s, random := newSite(t), rand.New(rand.NewPCG(seed, 0))
		s.nowMs -= 2 * dayMs
		for step := range 200 {
			if random.IntN(60) == 0 || step == 190+int(seed) {
				s.send(25*minuteMs, "busy", "quiet")
			} else {
				s.send(25*minuteMs, "busy")
			}
		}
		a, files, reads := s.filed()
		check := func() {
			list, _, err := a.Find(Query{Series: "a/quiet", ToMs: maxMs, Limit: 100, Forwards: seed%2 == 0})
			if err != nil || len(list) != int(s.sent["quiet"]) {
				t.Fatalf("seed %d: found %d of %d minutes: %v", seed, len(list), s.sent["quiet"], err)
			}
		}
		check()
		if most := 4 + 5*int(s.sent["quiet"]); len(reads) > most {
			t.Errorf("seed %d: %d of %d files were read, want at most %d", seed, len(reads), len(files), most)
		}
		for u := Month; u > Minute; u-- {
			for table, rows := range s.log.tables {
				for key, p := range rows {
					if unit, _, ok := StartsOf(table, key); ok && unit == u && table == TableBlocks && seed%3 == 0 {
						file, _, _ := FileOf(Stored{key, p.Value})
						delete(files, file)
					} else if ok && unit == u {
						delete(rows, key)
					}
				}
			}
			a.Forget()
			check()
		}
	}
}

func TestSumsReadEachBlockOnce(t *testing.T) {
	s := newSite(t)
	for range 50 {
		s.send(quarterMs, "x", "y")
	}
	a, _, reads := s.filed()
	p := Period{march.UnixMilli() + hourMs, march.UnixMilli() + 9*hourMs + quarterMs}
	sums, err := a.Sums(t.Context(), []string{"a/x", "a/y", "t/x"}, p, s.nowMs)
	if got := slices.Collect(maps.Values(reads)); err != nil || sums["a/y"].Counters[HistoryReadBytes] != 33 || !slices.Equal(got, []int{1, 1}) {
		t.Errorf("the blocks of hours and quarter hours were read %v times, for %+v: %v", got, sums["a/y"], err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	clear(reads)
	if _, err := a.Sums(ctx, []string{"a/x"}, p, s.nowMs); !errors.Is(err, context.Canceled) || len(reads) > 0 {
		t.Errorf("a canceled export read %d files: %v", len(reads), err)
	}
}

func TestEarlyWindowsTakeTheLargestFinalIntervals(t *testing.T) {
	startMs, value := march.UnixMilli(), make([]byte, earlyBytesMin)
	var packs []Stored
	for i := range int64(4) {
		packs = append(packs, Stored{packKey(packed{Hour, startMs + i*hourMs}, 1, 1), value})
		packs = append(packs, Stored{packKey(packed{Minute, startMs + 3*hourMs + i*minuteMs}, 1, 1), value})
	}
	for memory, want := range map[int]string{6 << 20: "", 4 << 20: "hour:3 ", 1: "minute:2 hour:3 "} {
		got := ""
		for _, w := range EarlyWindows(nil, packs, startMs+3*hourMs+150_000, memory) {
			got += fmt.Sprintf("%s:%d ", w.unit, len(w.Packs))
		}
		if got != want {
			t.Errorf("with %d bytes: got %q, want %q", memory, got, want)
		}
	}
}
