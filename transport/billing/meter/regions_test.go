package meter

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// In every interval, the regions' connection time adds up to that of the app or account, also while nodes are late or dead.
func TestRegionsAddUp(t *testing.T) {
	located := map[string]string{"b1": "eu", "b2": "eu", "b3": "us", "b4": "ap"}
	rapid.Check(t, func(t *rapid.T) {
		log, board := newTableLog(), NewBoard()
		m, live := log.resume(t, 1), slices.Sorted(maps.Keys(located))
		nowMs := march.Add(-10 * time.Second).UnixMilli()
		for n := range uint64(rapid.IntRange(1, 25).Draw(t, "seconds")) {
			nowMs += 1000
			if len(live) > 1 && rapid.IntRange(0, 15).Draw(t, "death") == 0 {
				live = live[1:]
			}
			for _, boot := range live {
				if rapid.IntRange(0, 9).Draw(t, "late") > 0 {
					some := rapid.Int64Range(0, 2)
					board.Take(boot, &Report{N: n + 1, Apps: []App{{ID: "x", Connections: some.Draw(t, "x")}, {ID: "y", Connections: some.Draw(t, "y")}}})
				}
			}
			board.Live(live, nowMs)
			board.Locate(located)
			m.Sample(nowMs, board)
			log.write(m, nowMs)
		}
		log.write(m, nowMs+writeEvery)
		for _, series := range []string{AppSeries("x"), AppSeries("y"), AccountSeries("acme")} {
			for u := range numUnits {
				rest := map[int64]int64{}
				for _, e := range log.find(t, Query{Series: series, Unit: u}) {
					rest[e.StartMs] = e.Row.Connections.Area
				}
				for _, region := range []string{"ap", "eu", "us"} {
					for _, e := range log.find(t, Query{Series: RegionSeries(region, series), Unit: u}) {
						rest[e.StartMs] -= e.Row.Connections.Area
					}
				}
				for start, area := range rest {
					if area != 0 {
						t.Fatalf("%s, %s: the regions differ from the total by %d connection-ms", series, u.ID(start), area)
					}
				}
			}
		}
	})
}

func TestRegionsChangeNoOtherSeries(t *testing.T) {
	measure := func(located map[string]string) (series []string, total Row) {
		log, board := newTableLog(), NewBoard()
		for term := range uint64(3) { // each sample has a new leader
			m, nowMs := log.resume(t, term+1), march.UnixMilli()+int64(term)*1000
			board.Take("b1", &Report{N: term + 1, Apps: []App{{ID: "x", Connections: 5 - int64(term)}}, Partitions: []Partition{{Open: map[string]int64{"x": 1}}}})
			board.Take("b2", &Report{N: term + 1, Apps: []App{{ID: "x", Connections: 7}}})
			board.Live([]string{"b1", "b2"}, nowMs)
			board.Locate(located)
			m.Sample(nowMs, board)
			log.write(m, nowMs)
		}
		series, err := NewArchive(log).SeriesOf(Period{march.UnixMilli(), maxMs})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range log.find(t, Query{Series: RegionSeries("eu", AppSeries("x")), Unit: Month}) {
			if want := (Gauge{Min: 3, Peak: 5, Area: 7000}); e.Row.Connections != want || e.Row.Channels != (Gauge{}) {
				t.Errorf("the region has %+v, want the connections %+v and no channels", e.Row, want)
			}
		}
		return series, log.find(t, Query{Series: AppSeries("x"), Unit: Month})[0].Row
	}
	plainSeries, plain := measure(nil)
	series, total := measure(map[string]string{"b1": "eu"})
	if total != plain || !slices.Equal(plainSeries, []string{"a/x", "c/", "t/acme"}) || !slices.Equal(series, []string{"a/x", "c/", "r/eu/a/x", "r/eu/t/acme", "t/acme"}) {
		t.Errorf("without regions: %q, %+v\nwith regions: %q, %+v", plainSeries, plain, series, total)
	}
}
