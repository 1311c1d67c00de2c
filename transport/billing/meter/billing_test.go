package meter

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// asReleased rewrites the state as a released version would, without attachments.
func (f *office) asReleased() {
	rows, _ := f.log.Rows(TableState)
	state, err := readStates(rows, f.term)
	if err != nil {
		f.t.Fatal(err)
	}
	clear(f.log.tables[TableState])
	for p, rows := range state.rows {
		all, _ := rows.decode()
		for _, s := range all {
			s.account, s.movedFrom, s.quarter = "", "", Row{}
		}
		f.log.put(Put{Table: TableState, Key: p.key(), Value: (&chunk{series: all}).appendCheckpoint(nil)})
	}
}

func TestMoveDuringAFailoverIsBilledOnce(t *testing.T) {
	for _, released := range []bool{false, true} {
		f := newOffice(t, owners{"x": "acme", "y": "zeta"})
		f.log.always = true
		f.second(map[string]uint64{"x": 300, "y": 1})
		if f.want("acme", 300); released {
			f.asReleased()
		}
		f.owners["x"] = "zeta"
		f.lead()
		f.second(map[string]uint64{"x": 305, "y": 1})
		f.second(map[string]uint64{"x": 310, "y": 2})
		f.want("acme", 300)
		f.want("zeta", 12)
	}
}

// Release 0.4 moves a deleted app to the default account, and later ones keep it in its own.
func TestAppDeletedUnderAnOlderLeaderIsBilledOnce(t *testing.T) {
	f := newOffice(t, owners{"x": "acme"})
	f.log.always = true
	f.second(map[string]uint64{"x": 200})
	delete(f.owners, "x")
	f.second(map[string]uint64{"x": 200})
	f.asReleased()
	f.owners["x"] = "acme"
	f.lead()
	f.second(map[string]uint64{"x": 200})
	f.want("acme", 200)
	f.want("default", 0)
}

// A leader commits the row of a minute, but not the state that has the minute's only message.
func TestOrphanedRowIsSuperseded(t *testing.T) {
	for _, known := range []bool{true, false} {
		f := newOffice(t, owners{})
		f.log.always = true
		reported := map[string]uint64{"other": 0}
		if known {
			reported["x"] = 0
		}
		for range 58 {
			f.second(reported)
		}
		f.board.Take("b1", &Report{N: 100, Apps: []App{{ID: "x", Counters: Counters{InboundREST: 5}}}})
		f.meter.Sample(f.nowMs+1000, f.board)
		f.meter.Sample(f.nowMs+2000, f.board)
		if final := f.meter.Final(); final != 0 {
			t.Errorf("the minute is final at %d before it is committed", final)
		}
		b := f.meter.Due(f.nowMs+2000, false)
		for _, p := range b.Puts[:b.Rows] {
			f.log.put(p)
		}
		if known { // an orphan can also be a row of its own
			f.log.unpack(t)
		}
		f.lead()
		packs, _ := f.log.Rows(TablePacks)
		rows, _ := f.log.Rows(TableRows)
		if err := f.meter.FindOrphans(rows, packs, Watermark{FinalMs: march.UnixMilli(), ExactFromMs: new(int64)}); err != nil || b.Rows == 0 {
			t.Fatal(b.Rows, err)
		}
		f.n, f.nowMs = 100, f.nowMs+2000
		f.second(map[string]uint64{"x": 5})
		f.want("default", 5)
		if got := f.log.counted(t, AppSeries("x"), InboundREST); got != 5 || f.meter.Final() != march.UnixMilli()+minuteMs {
			t.Errorf("the app has %d messages, and the watermark is %d", got, f.meter.Final())
		}
	}
}

// An app that nodes stop reporting has the same figures as one that they keep reporting. The exception is the time without a
// leader, which counts toward the means of a dormant series only. So even seeds have no elections, and only they compare the time.
func TestDormancyChangesNoFigure(t *testing.T) {
	for seed := range uint64(20) {
		rng, elections := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
		log, board := newTableLog(), NewBoard()
		log.always = true
		nowMs, term, sent := march.Add(-40*time.Minute).UnixMilli(), uint64(0), uint64(0)
		var m *Meter
		for step := range uint64(500) {
			if step == 0 || elections && rng.IntN(50) == 0 {
				term++
				m = log.resume(t, term)
			}
			nowMs += gapMax
			r := &Report{N: step + 1}
			var connections int64
			busy := step == 0 || rng.IntN(100) == 0
			if busy {
				sent, connections = sent+1, 3
			}
			if r.Apps = []App{{"always", connections, Counters{InboundREST: sent}}}; busy {
				r.Apps = append(r.Apps, App{"sparse", connections, Counters{InboundREST: sent}})
			}
			board.Take("b", r)
			board.Live([]string{"b"}, nowMs)
			m.Sample(nowMs, board)
			log.write(m, nowMs)
		}
		for u := Hour; u < numUnits; u++ {
			closed := func(app string) (rows []Row) {
				for _, e := range log.find(t, Query{Series: AppSeries(app), Unit: u}) {
					if e.Row.Samples = 0; e.AsOfMs != 0 || elections {
						e.Row.Ms = 0
					}
					rows = append(rows, e.Row)
				}
				return rows
			}
			if got, want := closed("sparse"), closed("always"); !slices.Equal(got, want) {
				t.Fatalf("seed %d, by %s:\ngot  %+v\nwant %+v", seed, u, got, want)
			}
		}
	}
}

func TestDepartedCustomersCostNothing(t *testing.T) {
	cost := func(departed int) (bytes int, allocations float64) {
		c := newCrowd(t, departed)
		c.pass(1000)
		c.apps = 1
		for range 3 {
			c.pass(60_000)
		}
		allocations = testing.AllocsPerRun(1, func() {
			for range 60 {
				for _, p := range c.pass(1000).Puts {
					bytes += len(p.Value)
				}
			}
		})
		if len(c.meter.accrual.awake) != 3 { // the app, its account and the cluster
			t.Errorf("%d series are awake beside %d departed customers", len(c.meter.accrual.awake), departed)
		}
		return bytes, allocations
	}
	fewBytes, few := cost(50)
	if manyBytes, many := cost(1000); many > 1.5*few || manyBytes > 4*fewBytes {
		t.Errorf("a minute takes %v allocations and writes %d bytes beside 1,000 customers, and %v and %d beside 50", many, manyBytes, few, fewBytes)
	}
}

func TestReadingOneSeriesAllocatesNothingForOthers(t *testing.T) {
	cost := func(apps int) float64 {
		c := newCrowd(t, apps)
		c.pass(1000)
		rows, _ := c.log.Rows(TableState)
		state, _ := readStates(rows, c.term)
		name := AppSeries(c.name(7))
		p, _ := state.newest(name)
		return testing.AllocsPerRun(3, func() {
			if s, err := state.rows[p].find(name); s == nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := cost(50), cost(2000); many > few+20 { // decoding the other series of the row would add one or more for each
		t.Errorf("%v allocations beside 2,000 apps, and %v beside 50", many, few)
	}
}

func TestFindAgreesWithDecode(t *testing.T) {
	c, log := newBusyCluster(1, 20), newTableLog()
	log.always = true
	m := c.lead(t, log, 1)
	for second := range 70 {
		if second%7 == 0 {
			c.addApp(second % 3)
		}
		c.second(m)
		log.write(m, c.nowMs)
		rows, _ := log.Rows(TableState)
		state, _ := readStates(rows, 1)
		for _, rows := range state.rows {
			all, _ := rows.decode()
			for name, want := range all {
				if got, err := rows.find(name); err != nil || !reflect.DeepEqual(got.append(nil), want.append(nil)) {
					t.Fatalf("%s: got %+v, %v; want %+v", name, got, err, want)
				}
			}
		}
	}
}

func TestAttachmentsOfAnyLength(t *testing.T) {
	for n := range 1200 {
		row := Row{Samples: 1, Counters: Counters{7}, composition: strings.Repeat("\x00\xff\x01", 400)[:n]}
		r := newReader(row.append(nil))
		if got := r.row(); got != row || r.end() != nil {
			t.Fatalf("with %d bytes: %+v", n, got)
		}
	}
}

// A partition that moves keeps its last counts, and a new leader keeps the composition.
func TestPeakIsExplainedThroughAFailover(t *testing.T) {
	f := newOffice(t, owners{"shop": "acme", "chat": "acme"})
	partition := func(part uint32, app, prefix string, open, occupied, rare int64) Partition {
		p := Partition{Part: part, Epoch: 1, Open: map[string]int64{}}
		p.AddApp(app, open+rare, occupied, 2)
		p.AddPrefix(prefix, open, occupied)
		p.AddPrefix(fmt.Sprint("ann", part), 1, 0)
		return p
	}
	sample := func(boot string, p Partition) {
		f.n, f.nowMs = f.n+1, f.nowMs+1000
		r, err := DecodeReport((&Report{N: f.n, Partitions: []Partition{p}}).Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		f.board.Take(boot, r)
		f.meter.Sample(f.nowMs, f.board)
		f.log.write(f.meter, f.nowMs)
	}
	sample("dead", partition(0, "shop", "invoice:", 300, 0, 1))
	f.lead()
	sample("live", partition(1, "chat", "room:", 10, 9, 5))
	f.lead()
	sample("live", partition(1, "chat", "room:", 2, 2, 1))
	for series, want := range map[string]Composition{
		"a/shop": {[]Part{{"", "invoice:", 300, 0}, {"", "", 1, 0}}, true},
		"t/acme": {[]Part{{"shop", "invoice:", 300, 0}, {"chat", "room:", 10, 9}, {"chat", "", 5, 0}, {"shop", "", 1, 0}}, false},
	} {
		if got, _ := f.log.find(t, Query{Series: series, Unit: Month})[0].Row.Composition(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", series, got, want)
		}
	}
}

func TestMonthsInTimeZones(t *testing.T) {
	for _, c := range []struct{ zone, month, want string }{
		{"Asia/Kolkata", "2026-01", "2025-12-31:18:30 2026-01-31:18:30"},
		{"Europe/Berlin", "2026-03", "2026-02-28:23:00 2026-03-31:22:00"},
		{"America/Asuncion", "2023-10", "2023-10-01:04:00 2023-11-01:03:00"}, // its first midnight was skipped
		{"Pacific/Auckland", "", "2026-02-28:11:00 2026-03-31:11:00"},
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		if p, bad := ParsePeriod(c.month, "", "", zone, march.UnixMilli()-1); bad != nil || Minute.ID(p.FromMs)+" "+Minute.ID(p.ToMs) != c.want {
			t.Errorf("%+v: got %s to %s, %v", c, Minute.ID(p.FromMs), Minute.ID(p.ToMs), bad)
		}
	}
}
