package meter

import (
	"bytes"
	"context"
	"slices"
)

// activityIndex uses the coarser intervals of a series to find the times at which it was idle, so that a query can skip their blocks. It
// descends from months through days to hours, and reads a window only when it is needed.
//
// A missing interval may also have expired. It proves that the series was idle only if it is still running, or if the same pack or block
// has that interval of another series. In every other case, including a lost file, the query reads the blocks.
type activityIndex struct {
	archive *Archive
	name    string
	losses  []Loss
	windows [numUnits]indexWindow // the last one of each unit
}

// indexWindow is what is known about the intervals that start in one window.
type indexWindow struct {
	starts       Period
	watermark    Watermark // zero if the window could not be read
	active, kept []int64   // the starts of the series' intervals, and of those of all apps and accounts
}

// excludes reports whether the series certainly has no interval of a unit in a period.
func (x *activityIndex) excludes(u Unit, p Period) bool {
	if u == Month {
		return false
	}
	coarser := u + 1
	for start := coarser.Start(p.FromMs); start < p.ToMs; start = coarser.End(start) {
		if whole := (Period{start, coarser.End(start)}); !x.excludes(coarser, whole) && !x.window(coarser, start).idle(whole) {
			return false
		}
	}
	return true
}

// idle trusts only exact periods. Before those, a failover could leave a minute that is part of no hour.
func (w *indexWindow) idle(interval Period) bool {
	if w.watermark.FinalMs == 0 || !w.watermark.Exact(interval) || slices.Contains(w.active, interval.FromMs) {
		return false
	}
	return interval.ToMs > w.watermark.FinalMs || slices.Contains(w.kept, interval.FromMs)
}

func (x *activityIndex) window(u Unit, ms int64) *indexWindow {
	w := &x.windows[u]
	if w.starts.contains(ms) {
		return w
	}
	start := ms - ms%windowMs[u]
	*w = indexWindow{starts: Period{start, start + windowMs[u]}}
	if slices.ContainsFunc(LostPeriods(x.losses, u, x.name), func(p Period) bool { return !p.Intersect(w.starts).Empty() }) {
		return w
	}
	s, err := x.archive.scan(selection{names: []string{x.name}, unit: u, starts: w.starts, witness: w.noteKept})
	if err == nil && s.each(context.Background(), func(_ int, e *Entry) { w.active = append(w.active, e.StartMs) }) == nil {
		w.watermark = s.watermark
	}
	return w
}

func (w *indexWindow) noteKept(r record) {
	total := bytes.HasPrefix(r.series, []byte(AppSeries(""))) || bytes.HasPrefix(r.series, []byte(AccountSeries("")))
	if total && !slices.Contains(w.kept, r.start) {
		w.kept = append(w.kept, r.start)
	}
}
