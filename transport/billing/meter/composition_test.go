package meter

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// withPrefixes reports channels with the longest names of prefixes.
func withPrefixes(apps []string, prefixes int, open func() int64) *Report {
	p := Partition{Epoch: 1, Open: map[string]int64{}}
	for _, app := range apps {
		n := open()
		p.AddApp(app, n*int64(prefixes), 0, prefixes)
		for i := range prefixes {
			p.AddPrefix(fmt.Sprintf("%032d", i), n, 0)
		}
	}
	return &Report{Partitions: []Partition{p}}
}

// Whenever the leader crashes, the log has the explanation of each peak, although most writes are peaks rows.
func TestPeaksRowsCarryCompositions(t *testing.T) {
	s, random, apps, peaksRows := newSite(t), rand.New(rand.NewPCG(1, 0)), strings.Split("abcdefghijklmnopqrst", ""), 0
	const seconds = 130
	for second := range int64(seconds) {
		for _, p := range s.sample(1000, withPrefixes(apps, 3, func() int64 { return 2 + second + random.Int64N(4) })).Puts {
			peaksRows += strings.Count(p.Key, peaksSuffix)
		}
		next, archive := s.log.resume(t, 2), NewArchive(s.log)
		for series := range s.meter.state.allSeries {
			if series.name == ClusterSeries { // its peaks are not explained
				continue
			}
			want := series.running(Hour)
			for _, got := range []Entry{next.Running(series.name, Hour), archive.Running(series.name, Hour)} {
				if got.Row.composition != want.composition || got.Row.Channels.Peak != want.Channels.Peak || want.composition == "" {
					t.Fatalf("second %d: got %+v, want %+v", second, got, want)
				}
			}
		}
	}
	if peaksRows < seconds*chunksInitial/3 {
		t.Errorf("only %d peaks rows were written", peaksRows)
	}
}

// With 10,000 customers, a chunk has about 40 apps and 40 accounts. This one has 70 of each, with the longest IDs. With twice as
// many, the figures are kept without their explanations.
func TestLongNamesKeepTheirExplanations(t *testing.T) {
	var apps []string
	accounts := map[string]string{}
	nextID := func(n *int, series func(string) string) string {
		for {
			*n++
			if id := fmt.Sprintf("%064d", *n); hashed(series(id), chunksMax) == 0 {
				return id
			}
		}
	}
	n := 0
	for _, count := range []int{70, 140} {
		for len(apps) < count {
			app := nextID(&n, AppSeries)
			apps, accounts[app] = append(apps, app), nextID(&n, AccountSeries)
		}
		s := newSite(t)
		s.meter.Recorded, s.meter.account = nil, func(app string) string { return accounts[app] }
		s.meter.Split()
		s.meter.Split()
		for i, afterMs := range []int64{0, dayMs, hourMs, minuteMs} { // every running interval gets a composition
			s.sample(afterMs, withPrefixes(apps, maxPrefixParts, func() int64 { return int64(100 + i) }))
		}
		row := NewArchive(s.log).Running(AccountSeries(accounts[apps[0]]), Month).Row
		c, _ := row.Composition()
		if kept := len(c.Parts) == maxPrefixParts; kept != (count == 70) || kept == row.CompositionDropped() {
			t.Errorf("%d apps: %d parts are kept in %d bytes; dropped: %v", count, len(c.Parts), s.meter.state.chunks[0].bytes, row.CompositionDropped())
		}
	}
}
