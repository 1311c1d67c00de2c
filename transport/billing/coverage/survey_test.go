package coverage

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
)

// archiveLog implements meter.Log.
type archiveLog struct{ tables.Log }

func (l archiveLog) Version(table string) uint64 { return l.TableVersion(table) }

func (l archiveLog) Rows(table string) ([]meter.Stored, uint64) {
	return l.Scan(table, "", ""), l.Version(table)
}

func (l archiveLog) Scan(table, prefix, after string) (list []meter.Stored) {
	for _, row := range l.Log.Scan(table, tables.Range{Prefix: prefix, After: after}) {
		list = append(list, meter.Stored{Key: row.Key, Value: row.Value})
	}
	return list
}

// olderCluster meters without recording its coverage, as releases before 0.7 do.
type olderCluster struct {
	*testing.T
	archiveLog
	compacts bool
	term     uint64
}

func (c *olderCluster) must(_ any, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *olderCluster) put(puts []meter.Put) {
	for _, p := range puts {
		c.must(c.Put(c.Context(), tables.Put{Table: p.Table, Key: p.Key, Value: p.Value, ExpireMs: p.ExpireMs}))
	}
}

func (c *olderCluster) expire(nowMs int64) {
	for _, table := range []string{meter.TableRows, meter.TableBlocks} {
		for _, row := range c.archiveLog.Log.Scan(table, tables.Range{}) {
			if row.ExpireMs <= nowMs {
				c.must(c.Delete(c.Context(), table, row.Key))
			}
		}
	}
}

// run counts one message on each day of a period. A connection is open at each midnight.
func (c *olderCluster) run(fromMs, toMs int64, r meter.Retention) {
	c.term++
	m, err := meter.Resume(c.term, c.Scan(meter.TableState, "", ""), r, func(string) string { return "acme" })
	c.must(nil, err)
	for ms := fromMs; ms < toMs; ms += day.Milliseconds() {
		board := meter.NewBoard()
		board.Take(fmt.Sprint(ms), &meter.Report{N: 1, Apps: []meter.App{{ID: "shop", Connections: 1, Counters: meter.Counters{meter.InboundREST: 1}}}})
		m.Sample(ms+500, board)
		m.Sample(ms+day.Milliseconds()-500, board)
		batch := m.Due(ms, true)
		c.put(batch.Puts)
		m.Wrote(batch)
		c.expire(ms)
		if c.compacts {
			c.compact(ms, r)
		}
	}
}

func (c *olderCluster) compact(nowMs int64, r meter.Retention) {
	windows, _ := meter.ClosedWindows(c.Scan(meter.TableRows, "", ""), nil, nowMs)
	for _, w := range windows {
		blocks, err := w.Blocks(c.term, r, func() uint64 { return 1 })
		c.must(nil, err)
		c.put(blocks)
		for _, row := range w.Rows {
			c.must(c.Delete(c.Context(), meter.TableRows, row.Key))
		}
	}
}

func TestDaysThatExpiredUnderAnOlderReleaseAreNotCovered(t *testing.T) {
	for name, c := range map[string]struct {
		before, after        time.Duration
		raisedMs, upgradedMs int64
	}{
		"unchanged":                 {800 * day, 800 * day, at(2, 1), at(7, 1)},
		"unchanged and short":       {40 * day, 40 * day, at(2, 1), at(3, 25)},
		"part of the first month":   {20 * day, 800 * day, at(1, 28), at(3, 1)},
		"part of a block of months": {40 * day, 800 * day, at(3, 15), at(9, 1)},
		"part of the oldest month":  {20 * day, 60 * day, at(3, 28), at(5, 5)},
		"by less than a window":     {40 * day, 45 * day, at(2, 10), at(2, 21)},
	} {
		for _, compacts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/blocks=", compacts), func(t *testing.T) {
				log := tablestest.New()
				old, raised := &olderCluster{T: t, archiveLog: archiveLog{log}, compacts: compacts}, meter.Retention{day, day, c.after, 3660 * day}
				old.run(at(1, 5), c.raisedMs, meter.Retention{day, day, c.before, 3660 * day})
				old.run(c.raisedMs, c.upgradedMs, raised)
				lead(t, log, "a", raised, c.upgradedMs, c.upgradedMs)

				covered, archive := Read(log), meter.NewArchive(old.archiveLog)
				for _, nowMs := range []int64{c.upgradedMs, c.upgradedMs + 15*day.Milliseconds(), c.upgradedMs + 20*day.Milliseconds()} {
					old.expire(nowMs)
					for ms := at(1, 1); ms < min(c.upgradedMs, at(4, 10)); ms += day.Milliseconds() {
						p := meter.Period{FromMs: ms, ToMs: meter.Day.End(ms)}
						sums, err := archive.Sums(t.Context(), []string{"a/shop"}, p, nowMs)
						old.must(nil, err)
						missing := ms >= at(1, 5) && !sums["a/shop"].Active()
						kept := (ms >= c.raisedMs || c.before == c.after) && ms+c.after.Milliseconds() > nowMs
						if marked := len(covered.Gaps(p, meter.Watermark{}, nowMs)) > 0; missing && !marked || kept && marked {
							t.Fatalf("on %s, %s has missing=%t and marked=%t", meter.Day.ID(nowMs), meter.Day.ID(ms), missing, marked)
						}
					}
				}
			})
		}
	}
}
