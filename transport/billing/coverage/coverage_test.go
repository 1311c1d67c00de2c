package coverage

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
)

const day = 24 * time.Hour

// at returns midnight of a day in 2026.
func at(month time.Month, day int) int64 {
	return time.Date(2026, month, day, 0, 0, 0, 0, time.UTC).UnixMilli()
}

// inBerlin returns a month in UTC+1, whose bounds need hours.
func inBerlin(month time.Month) meter.Period {
	return meter.Period{FromMs: at(month, 1) - 60*minuteMs, ToMs: at(month+1, 1) - 60*minuteMs}
}

func keepingHours(kept time.Duration) meter.Retention {
	r := meter.DefaultRetention
	r[meter.Hour] = kept
	return r
}

// lead begins a term.
func lead(t *testing.T, log tables.Log, cluster string, r meter.Retention, finalMs, nowMs int64) *Writer {
	t.Helper()
	w := &Writer{Log: log, Archive: meter.NewArchive(archiveLog{log}), ClusterID: cluster, Retention: r, FinalMs: finalMs}
	w.Sampled(nowMs)
	if err := w.Record(t.Context()); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestIntervalsKeepTheRetentionWithWhichTheyWereStored(t *testing.T) {
	log := tablestest.New()
	lead(t, log, "a", keepingHours(90*day), 0, at(1, 1))
	lead(t, log, "a", keepingHours(400*day), at(5, 10), at(5, 10))
	lead(t, log, "a", keepingHours(40*day), at(8, 10), at(8, 10))
	for _, c := range []struct {
		month, now time.Month
		refused    bool
	}{{1, 5, true}, {4, 5, false}, {4, 8, true}, {6, 12, false}, {9, 12, true}, {11, 12, false}} {
		if bad := inBerlin(c.month).Check(Read(log), meter.Watermark{}, at(c.now, 10)); (bad != nil) != c.refused {
			t.Errorf("%v in %v: %v", c.month, c.now, bad)
		}
	}
	for windowMs, want := range map[int64]time.Duration{at(6, 1): 400 * day, at(9, 1): 40 * day} {
		if got := Read(log).Longest(windowMs, keepingHours(40*day))[meter.Hour]; got != want {
			t.Errorf("%s is compacted with %v, want %v", meter.Day.ID(windowMs), got, want)
		}
	}
}

func TestRetentionOfAnOlderReleaseIsInferred(t *testing.T) {
	row := func(unit string, startMs int64, kept time.Duration) tables.Put {
		return tables.Put{Table: meter.TableRows, Key: fmt.Sprintf("%s/a/shop/%013d/%016x", unit, startMs, 1), ExpireMs: startMs + kept.Milliseconds()}
	}
	for name, c := range map[string]struct {
		rows    []tables.Put
		refused bool
	}{
		"never changed":          {[]tables.Put{row("d", at(1, 15), 800*day), row("h", at(1, 15), 400*day)}, false},
		"idle for a long time":   {[]tables.Put{row("d", at(-12, 1), 800*day)}, false},
		"an hour expires sooner": {[]tables.Put{row("h", at(4, 1), 90*day)}, true},
		"a day has no hours":     {[]tables.Put{row("d", at(1, 31), 800*day), row("h", at(5, 9), 400*day)}, true},
	} {
		log := tablestest.New()
		for _, put := range c.rows {
			if _, err := log.Put(t.Context(), put); err != nil {
				t.Fatal(err)
			}
		}
		lead(t, log, "a", keepingHours(400*day), at(5, 10), at(5, 10))
		if bad := inBerlin(1).Check(Read(log), meter.Watermark{}, at(5, 10)); (bad != nil) != c.refused {
			t.Errorf("%s: %v", name, bad)
		}
	}
}

func TestOnlyTheMonthsOfAClusterExpire(t *testing.T) {
	log := tablestest.New()
	lead(t, log, "a", meter.Retention{day, day, day, 100 * day}, 0, at(3, 15))
	got := Read(log).Gaps(meter.Period{FromMs: at(1, 1), ToMs: at(8, 1)}, meter.Watermark{}, at(8, 1))
	if want := []Gap{{Kind: Expired, FromMs: at(3, 1), ToMs: at(5, 1)}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRestoreIsRecordedWhicheverWriteFails(t *testing.T) {
	for failing := range 4 {
		log := tablestest.New()
		lead(t, log, "a", meter.DefaultRetention, 0, at(1, 1))
		writes := 0
		log.Fail = func(string, string) error {
			writes++
			if writes == failing+1 {
				return errors.New("no quorum")
			}
			return nil
		}
		w := &Writer{Log: log, ClusterID: "b", Retention: keepingHours(400 * day), FinalMs: at(1, 31)}
		w.Sampled(at(2, 2))
		if w.Record(t.Context()) == nil {
			t.Fatalf("write %d has not failed", failing)
		}
		lead(t, log, "b", w.Retention, at(1, 31), at(2, 2))
		got := Read(log).Gaps(meter.Period{FromMs: at(1, 1), ToMs: at(2, 1)}, meter.Watermark{}, at(2, 2))
		if !slices.Contains(got, Gap{Kind: Restored, FromMs: at(1, 31), ToMs: at(2, 1)}) || len(Read(log).current(meter.Hour)) != 1 {
			t.Errorf("after write %d failed: %+v", failing, Read(log))
		}
	}
}

func TestCorrectionRemovesTheOutageThatALeapResembles(t *testing.T) {
	log := tablestest.New()
	w := lead(t, log, "a", meter.DefaultRetention, at(1, 10), at(2, 19))
	february := meter.Period{FromMs: at(2, 1), ToMs: at(3, 1)}
	if got := Read(log).Gaps(february, meter.Watermark{}, at(3, 1)); len(got) != 1 || got[0].Kind != Unobserved {
		t.Errorf("before the correction: %+v", got)
	}
	w.Note(Gap{Kind: Clock, FromMs: at(1, 10), ToMs: at(1, 11), ReachedMs: at(2, 20), Term: 1})
	if err := w.Record(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := Read(log).Gaps(february, meter.Watermark{}, at(3, 1)); len(got) != 0 {
		t.Errorf("after the correction: %+v", got)
	}
}
