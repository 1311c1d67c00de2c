package meter

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// compact replaces closed windows with blocks. It deletes only every keep-th source, as an interrupted compaction would.
func (l *tableLog) compact(t failer, nowMs int64, every int) {
	rows, _ := l.Rows(TableRows)
	packs, _ := l.Rows(TablePacks)
	windows, _ := ClosedWindows(rows, packs, nowMs)
	for _, w := range windows {
		puts, err := w.Blocks(1, DefaultRetention, func() uint64 { l.version++; return l.version })
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range puts {
			if len(p.Value) > rowMax {
				t.Fatalf("a block has %d bytes", len(p.Value))
			}
			l.put(p)
		}
		for i, row := range slices.Concat(w.Rows, w.Packs) {
			if i%every == 0 {
				delete(l.tables[TableRows], row.Key)
				delete(l.tables[TablePacks], row.Key)
			}
		}
		l.version++
	}
}

// Rows of the first release, packs of the second, and intervals that two leaders wrote all read the same after a compaction.
func TestCompactionChangesNoAnswer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		log, board, now := newTableLog(), NewBoard(), march.UnixMilli()
		log.always = true
		m, term := log.resume(t, 1), uint64(1)
		for n := range uint64(rapid.IntRange(1, 40).Draw(t, "samples")) {
			now += rapid.SampledFrom([]int64{1000, 61_000, 25 * minuteMs, 13 * 60 * minuteMs, 50 * 24 * 60 * minuteMs}).Draw(t, "step")
			if rapid.IntRange(0, 5).Draw(t, "election") == 0 {
				term++
				m = log.resume(t, term)
			}
			board.Take("b", &Report{N: n + 1, Apps: []App{
				{ID: "a", Connections: rapid.Int64Range(0, 9).Draw(t, "a"), Counters: Counters{InboundREST: n}}, {ID: "b", Connections: 1},
			}})
			m.Sample(now, board)
			b := m.Due(now, true)
			if rapid.Bool().Draw(t, "state lost") {
				b.Puts = b.Puts[:b.Rows]
			}
			for _, p := range b.Puts {
				log.put(p)
			}
			m.Wrote(b)
			if rapid.Bool().Draw(t, "rows") {
				log.unpack(t)
			}
		}
		q := Query{FromMs: march.UnixMilli() + rapid.Int64Range(0, 100).Draw(t, "from")*minuteMs, ToMs: maxMs,
			Limit: rapid.IntRange(1, 50).Draw(t, "limit"), Forwards: rapid.Bool().Draw(t, "forwards")}
		answers := func() (all []any) {
			a := NewArchive(log)
			for q.Unit = range numUnits {
				for _, q.Series = range []string{AppSeries("a"), AppSeries("b"), AccountSeries("acme"), AppSeries("none")} {
					list, more, err := a.Find(q)
					all = append(all, list, more, err)
				}
			}
			names, err := a.SeriesOf(Period{march.UnixMilli(), maxMs})
			return append(all, names, err)
		}
		want := answers()
		for _, every := range []int{2, 1} {
			if log.compact(t, now+rapid.Int64Range(0, 400).Draw(t, "days later")*24*60*minuteMs, every); !reflect.DeepEqual(answers(), want) {
				t.Fatalf("got  %+v\nwant %+v", answers(), want)
			}
		}
	})
}

func TestLargeWindowIsSplit(t *testing.T) {
	log := newTableLog()
	name := func(app int) string { return AppSeries(fmt.Sprint(strings.Repeat("x", 300), app)) }
	for app := range 2000 {
		row := Row{Samples: 1, Connections: Gauge{Peak: int64(app + 1)}}
		log.put(Put{Table: TableRows, Key: rowKey(Minute, name(app), march.UnixMilli(), 1), Value: row.append(nil)})
	}
	log.compact(t, maxMs, 1)
	if blocks := len(log.tables[TableBlocks]); blocks < 3 || len(log.tables[TableRows]) > 0 {
		t.Fatalf("%d blocks, %d rows left", blocks, len(log.tables[TableRows]))
	}
	for app := 0; app < 2000; app += 37 {
		if got := log.find(t, Query{Series: name(app)}); len(got) != 1 || got[0].Row.Connections.Peak != int64(app+1) {
			t.Fatalf("app %d: %+v", app, got)
		}
	}
}

// Released versions did not store when a peak occurred.
func TestPeakOfAReleasedVersionIsLocated(t *testing.T) {
	log, at := newTableLog(), march.Add(50*time.Hour+7*time.Minute).UnixMilli()
	put := func(u Unit, ms, peak int64) {
		row := Row{Samples: 1, Channels: Gauge{Peak: peak}}
		log.put(Put{Table: TableRows, Key: rowKey(u, "a/shop", u.Start(ms), 1), Value: row.append(nil)})
	}
	put(Day, march.UnixMilli(), 8)
	for u := Month; u >= Minute; u-- {
		put(u, at, 9)
		sums, err := NewArchive(log).Sums(t.Context(), []string{"a/shop"}, Period{march.UnixMilli(), Month.End(march.UnixMilli())}, maxMs)
		if err != nil || sums["a/shop"].ChannelsPeakAt != u.Start(at)/1000 {
			t.Errorf("with usage by %s: %+v, %v", u, sums["a/shop"], err)
		}
	}
}

func TestParsePeriod(t *testing.T) {
	now := time.Date(2026, 3, 20, 10, 30, 15, 0, time.UTC).UnixMilli()
	for _, c := range []struct{ month, start, end, want string }{
		{"", "", "", "2026-03-01:00:00 2026-04-01:00:00"},
		{" 2025-12 ", "", "", "2025-12-01:00:00 2026-01-01:00:00"},
		{"", "2026-01-15", "2026-02-14", "2026-01-15:00:00 2026-02-15:00:00"},
		{"", "2026-01", "2026-02", "2026-01-01:00:00 2026-03-01:00:00"},
		{"", "2026-01-15t02:00:00+02:00", "2026-02-15T00:00Z", "2026-01-15:00:00 2026-02-15:00:00"},
		{"", "2026-03-19 08:05", "", "2026-03-19:08:05 2026-04-01:00:00"},
		{"", "1773907500000", "", "2026-03-19:08:05 2026-04-01:00:00"},
		{"", "2026", "", `start: "2026" is not a time`},
		{"", "2026-02-01", "2026-01-01", "is not before the end"},
		{"", "", "2026-01", "start: is required"},
		{"2026-01", "2026-01", "", "month: cannot be combined"},
		{"January", "", "", `month: "January" is not a month`},
		{"", "2026-01-15T08:05Z", "", "start: needs usage by minute from 2026-01-15:08:05, which is kept for only 7 days (meter.minutes); use a whole hour"},
		{"", "2025-01-01", "2025-01-03T05:00Z", "end: needs usage by hour"},
	} {
		p, bad := ParsePeriod(c.month, c.start, c.end, time.UTC, now)
		if bad == nil {
			bad = p.Check(DefaultRetention, Watermark{}, now)
		}
		got := Minute.ID(p.FromMs) + " " + Minute.ID(p.ToMs)
		if bad != nil {
			got = bad.Field + ": " + bad.Text
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func FuzzBlock(f *testing.F) {
	records := appendRecord(nil, &record{[]byte("a/shop"), past{minuteMs, 1, new(Row).append(nil)}}, 0, false)
	f.Add(blockKey{buckets: 1}.String(), records)
	f.Fuzz(func(t *testing.T, key string, records []byte) {
		log := newTableLog()
		log.put(Put{Table: TableBlocks, Key: key, Value: CompressBlock(records)})
		list, _, err := NewArchive(log).Find(Query{Series: "a/shop", ToMs: maxMs, Limit: 10})
		if len(list) > 10 || err != nil && list != nil {
			t.Fatalf("%d entries, %v", len(list), err)
		}
	})
}
