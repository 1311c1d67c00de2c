package meter

import "context"

// Sums returns the measured usage of distinct series in a period. It reads each block once, and does not rely on the activityIndex.
func (a *Archive) Sums(ctx context.Context, series []string, p Period, nowMs int64) (map[string]*Row, error) {
	return a.SumsBy(ctx, series, Planner{Watermark: a.Watermark(), NowMs: nowMs}.Plan(p))
}

// SumsBy is Sums for the intervals of a plan.
func (a *Archive) SumsBy(ctx context.Context, series []string, plan Plan) (map[string]*Row, error) {
	totals := make(map[string]*Row, len(series))
	for _, name := range series {
		totals[name] = new(Row)
	}
	return totals, a.eachEntry(ctx, series, plan.spans, func(name string, e *Entry) { totals[name].Merge(&e.Row) })
}

// eachEntry calls yield for the active intervals in some spans.
func (a *Archive) eachEntry(ctx context.Context, series []string, spans []span, yield func(name string, e *Entry)) error {
	for n, span := range spans {
		names := series
		if span.quarters {
			names = make([]string, len(series))
			for i, name := range series {
				names[i] = quarterPrefix + name
			}
		}
		s, err := a.scan(selection{names: names, unit: span.unit, starts: span.Period})
		if err != nil {
			return err
		}
		s.passed = countProgress(ctx, n, len(spans), len(s.blocks))
		for w := range s.windows {
			var undated []Entry
			err := s.read(ctx, w, func(i int, e *Entry) {
				if r := &e.Row; r.Channels.Peak > 0 && r.ChannelsPeakAt == 0 || r.Connections.Peak > 0 && r.ConnectionsPeakAt == 0 {
					undated = append(undated, *e)
				} else {
					yield(series[i], e)
				}
			})
			if err == nil {
				err = a.locatePeaks(ctx, undated)
			}
			if err != nil {
				return err
			}
			for i := range undated {
				yield(series[s.positions[undated[i].Series]], &undated[i])
			}
		}
	}
	return nil
}

// peakOf selects one of the peaks of a row, and its time.
type peakOf func(*Row) (peak int64, at *int64)

// locatePeaks fills in the times of peaks that an early release has measured. Each is the start of the finest interval that is still kept
// and has the peak.
func (a *Archive) locatePeaks(ctx context.Context, entries []Entry) error {
	for _, of := range [...]peakOf{
		func(r *Row) (int64, *int64) { return r.Channels.Peak, &r.ChannelsPeakAt },
		func(r *Row) (int64, *int64) { return r.Connections.Peak, &r.ConnectionsPeakAt },
	} {
		undated := map[packed][]*Entry{}
		for i := range entries {
			e := &entries[i]
			if peak, at := of(&e.Row); peak > 0 && *at == 0 {
				in := packed{e.Unit, e.StartMs}
				undated[in] = append(undated[in], e)
			}
		}
		if err := a.narrowPeaks(ctx, of, undated); err != nil {
			return err
		}
	}
	return nil
}

// narrowPeaks takes entries by the interval that is known to have their peak, and continues with the next finer unit.
func (a *Archive) narrowPeaks(ctx context.Context, of peakOf, known map[packed][]*Entry) error {
	if len(known) == 0 {
		return nil
	}
	narrowed := map[packed][]*Entry{}
	for in, entries := range known {
		names, wanted := make([]string, len(entries)), make([]int64, len(entries))
		for i, e := range entries {
			peak, at := of(&e.Row)
			names[i], wanted[i], *at = e.Series, peak, in.start/1000
		}
		if in.unit == Minute {
			continue
		}
		s, err := a.scan(selection{names: names, unit: in.unit - 1, starts: Period{in.start, in.unit.End(in.start)}})
		if err != nil {
			return err
		}
		if err := s.each(ctx, func(i int, finer *Entry) {
			if peak, _ := of(&finer.Row); peak == wanted[i] {
				first := packed{finer.Unit, finer.StartMs}
				narrowed[first], wanted[i] = append(narrowed[first], entries[i]), -1
			}
		}); err != nil {
			return err
		}
	}
	return a.narrowPeaks(ctx, of, narrowed)
}
