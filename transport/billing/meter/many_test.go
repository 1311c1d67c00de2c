package meter

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// crowd is an office with many apps, each with an account of its own and a long name, so that few fill the rows of the state.
type crowd struct {
	*office
	apps int
	sent uint64 // messages of each app
}

func newCrowd(t *testing.T, apps int) *crowd {
	c := &crowd{office: newOffice(t, owners{}), apps: apps}
	c.log.always = true
	c.resume()
	return c
}

func (c *crowd) name(app int) string { return fmt.Sprintf("%s%d", strings.Repeat("x", 300), app) }

func (c *crowd) resume() {
	c.lead()
	c.meter.account = func(app string) string { return app }
}

// pass lets some time go by in which each app sends one message.
func (c *crowd) pass(ms int64) (b *Batch) {
	c.n++
	c.sent++
	c.nowMs += ms
	r := &Report{N: c.n}
	for app := range c.apps {
		r.Apps = append(r.Apps, App{ID: c.name(app), Connections: 1, Counters: Counters{InboundREST: c.sent}})
	}
	c.board.Take("b1", r)
	c.board.Live([]string{"b1"}, c.nowMs)
	c.meter.Sample(c.nowMs, c.board)
	return c.log.write(c.meter, c.nowMs)
}

// check reads the minutes of some apps, as each node would.
func (c *crowd) check(minutes int) {
	c.t.Helper()
	archive := NewArchive(c.log)
	for app := 0; app < c.apps; app += c.apps / 50 {
		for _, series := range []string{AppSeries(c.name(app)), AccountSeries(c.name(app))} {
			list, more, err := archive.Find(Query{Series: series, ToMs: maxMs, Limit: 100})
			if err != nil || more || len(list) != minutes {
				c.t.Fatalf("%d minutes of app %d, want %d (more: %v, %v)", len(list), app, minutes, more, err)
			}
			sent := uint64(0)
			for _, e := range list {
				sent += e.Row.Counters[InboundREST]
			}
			if sent != c.sent {
				c.t.Fatalf("app %d sent %d messages, want %d", app, sent, c.sent)
			}
		}
	}
}

// TestThousandsOfApps fill more rows of the state than the first release has. Nothing of them is lost or counted twice when the
// state is spread over more rows and when the leader changes, just after and later.
func TestThousandsOfApps(t *testing.T) {
	c := newCrowd(t, 6000)
	b := c.pass(1000)
	if !b.Crowded || b.Left == 0 {
		t.Fatalf("the state fits: crowded %v, %d series left", b.Crowded, b.Left)
	}
	if !c.meter.Split() {
		t.Fatal("the state is not split")
	}
	if b = c.pass(1000); b.Crowded || b.Left != 0 {
		t.Errorf("the state does not fit after it was split: crowded %v, %d series left", b.Crowded, b.Left)
	}
	c.resume() // the rows of before are still there
	c.pass(1000)
	c.check(1)
	c.pass(58_000)
	c.check(2)
	c.resume()
	c.pass(1000)
	c.pass(60_000)
	c.check(3)
	if rows, _ := c.log.Rows(TableState); len(rows) != 4*chunksInitial {
		t.Errorf("the state has %d rows, want %d", len(rows), 4*chunksInitial)
	}
	if rows, _ := c.log.Rows(TablePacks); len(rows) > 2*12_000/packSeries*2 {
		t.Errorf("%d rows for two minutes", len(rows))
	}
}

// TestStateThatDoesNotFit: minutes that are over are written all the same, once.
func TestStateThatDoesNotFit(t *testing.T) {
	c := newCrowd(t, 6000)
	c.pass(1000)
	if b := c.pass(60_000); b.Rows == 0 || b.Left == 0 {
		t.Fatalf("%d rows are written, %d series are left", b.Rows, b.Left)
	}
	if b := c.pass(1000); b.Rows != 0 {
		t.Errorf("%d rows are written again", b.Rows)
	}
	for n := chunksInitial; n < chunksMax; n *= 4 {
		if !c.meter.Split() {
			t.Fatalf("%d rows cannot be split", n)
		}
	}
	if c.meter.Split() {
		t.Errorf("the state has %d rows", len(c.meter.state.chunks))
	}
}

// TestMinutesOfTheFirstRelease are rows of their own. They are found beside those in packs.
func TestMinutesOfTheFirstRelease(t *testing.T) {
	c := newCrowd(t, 100)
	c.pass(1000)
	c.pass(60_000)
	c.log.unpack(t)
	c.resume()
	c.pass(1000)
	c.pass(60_000)
	c.pass(60_000)
	if rows, _ := c.log.Rows(TablePacks); len(rows) == 0 {
		t.Error("no packs")
	}
	c.check(4)
}

// TestLongNamesInPacks: a pack that is full is followed by another.
func TestLongNamesInPacks(t *testing.T) {
	c := newCrowd(t, 400)
	name := strings.Repeat("n", 1000)
	c.meter.account = func(app string) string { return app + name }
	c.pass(1000)
	c.pass(60_000)
	rows, _ := c.log.Rows(TablePacks)
	if len(rows) < 3 {
		t.Errorf("%d packs for 800 series with long names", len(rows))
	}
	for app := range c.apps {
		for _, series := range []string{AppSeries(c.name(app)), AccountSeries(c.name(app) + name)} {
			if list := c.log.find(t, Query{Series: series}); len(list) != 2 {
				t.Fatalf("%d minutes of app %d, want 2", len(list), app)
			}
		}
	}
}

func TestPartKeys(t *testing.T) {
	for _, p := range []part{{1, 16, 15}, {math.MaxUint64, 64, 63}, {7, 256, 255}} {
		if got, err := parsePart(p.key()); err != nil || got != p {
			t.Errorf("%s is read as %+v, %v", p.key(), got, err)
		}
	}
	for _, key := range []string{"", "00", "10/0000000000000001", "00/x", "00/0000000000000001/40/40", "00/0000000000000001/0", "00/0000000000000001/ffff"} {
		if p, err := parsePart(key); err == nil {
			t.Errorf("%q is read as %+v", key, p)
		}
	}
}

func TestTermOfRows(t *testing.T) {
	start := march.UnixMilli()
	for _, c := range []struct {
		table, key string
		want       uint64
	}{
		{TableState, part{7, chunksInitial, 3}.key(), 7},
		{TableState, part{31, 64, 3}.key(), 31},
		{TableRows, rowKey(Month, AppSeries("a/b"), start, 31), 31},
		{TableRows, rowKey(Month, AppSeries("a/b"), start, fixtureTerm), 0},
		{TablePacks, packKey(packed{Hour, start}, 31, 2), 31},
		{TableState, "x", 0},
		{TableRows, "x", 0},
		{TablePacks, "x", 0},
	} {
		if got := TermOf(c.table, c.key); got != c.want {
			t.Errorf("row %s of table %s is of term %d, want %d", c.key, c.table, got, c.want)
		}
	}
}
