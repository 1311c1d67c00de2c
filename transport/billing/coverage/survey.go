package coverage

import (
	"context"
	"math"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
)

// survey is what the stored intervals reveal about the retention of older releases, which did not record it.
type survey struct {
	archive  *meter.Archive
	units    [meter.Month + 1]unitSurvey
	newestMs int64 // the start of the newest row or window
}

type unitSurvey struct {
	configuredMs int64
	// storedFromMs is the start of the oldest row or window, and firstMs that of an interval in it. Both are math.MaxInt64 without any.
	storedFromMs, firstMs int64
	// shorter describes the rows that expire earlier than configured. Its ToMs is 0 without any.
	shorter lifetime
	// active has times that each contain a whole stored interval.
	active map[meter.Period]struct{}
}

// takeSurvey reads the keys of all stored intervals, and one block of each unit. It also reads one of each window that expires early.
func takeSurvey(log tables.Log, archive *meter.Archive, retention meter.Retention) *survey {
	s := &survey{archive: archive}
	for u := range meter.Month + 1 {
		keptMs := retention[u].Milliseconds()
		s.units[u] = unitSurvey{keptMs, math.MaxInt64, math.MaxInt64, lifetime{Unit: u, KeptMs: keptMs}, map[meter.Period]struct{}{}}
	}
	for _, table := range []string{meter.TableRows, meter.TablePacks, meter.TableBlocks} {
		rows, _ := log.Rows(table)
		var read meter.Period // the window of the last block that was read
		for _, row := range rows {
			u, starts, ok := meter.StartsOf(table, row.Key)
			if !ok {
				continue
			}
			unit, lastMs := &s.units[u], starts.FromMs
			early := row.ExpireMs < u.Start(starts.ToMs-1)+unit.configuredMs // the end of the window was idle, or the retention shorter
			if table != meter.TableBlocks {
				unit.firstMs = min(unit.firstMs, starts.FromMs)
			} else if starts.FromMs < unit.storedFromMs || early && starts != read {
				// A lost file must not stop the meter. The reads that need it fail.
				if first, last, err := meter.StartsInBlock(archive, meter.Stored{Key: row.Key, Value: row.Value}); err == nil {
					unit.firstMs, lastMs, read = min(unit.firstMs, first), last, starts
				}
			}
			unit.active[meter.Period{FromMs: starts.FromMs, ToMs: u.End(u.Start(starts.ToMs - 1))}] = struct{}{}
			unit.add(starts, lastMs, row.ExpireMs)
			s.newestMs = max(s.newestMs, starts.FromMs)
		}
	}
	return s
}

// add takes a row that has an interval that starts at lastMs or later.
func (u *unitSurvey) add(starts meter.Period, lastMs, expireMs int64) {
	u.storedFromMs = min(u.storedFromMs, starts.FromMs)
	if expireMs != 0 && expireMs < lastMs+u.configuredMs {
		u.shorter.ToMs = max(u.shorter.ToMs, starts.ToMs)
		u.shorter.KeptMs = max(1, min(u.shorter.KeptMs, expireMs-(starts.ToMs-1)))
	}
}

func (u *unitSurvey) activeWithin(p meter.Period) bool {
	for active := range u.active {
		if p.Intersect(active) == active {
			return true
		}
	}
	return false
}

// expiredUntil returns the time before which intervals of a unit may be missing although the configured retention would keep them, or 0.
func (s *survey) expiredUntil(ctx context.Context, u meter.Unit, nowMs int64) (untilMs int64) {
	unit := s.units[u]
	empty := meter.Period{FromMs: u.End(u.Start(nowMs - unit.configuredMs)), ToMs: min(unit.firstMs, u.Start(nowMs))}
	if u == meter.Month || empty.Empty() {
		return 0
	}
	// An active interval has active finer ones. The keys show that, even if a file is lost.
	missing := meter.Period{FromMs: nowMs - unit.configuredMs, ToMs: min(unit.storedFromMs, empty.ToMs)}
	if slices.ContainsFunc(s.units[u+1:], func(coarser unitSurvey) bool { return coarser.activeWithin(missing) }) {
		untilMs = missing.ToMs
	}
	// Only the figures show that a part of a coarser interval is missing. A lost file must not stop the meter.
	partlyMs, _ := meter.MissingUntil(ctx, s.archive, u, empty)
	// No unit is kept for longer than the next coarser one.
	untilMs = min(max(untilMs, partlyMs, s.expiredUntil(ctx, u+1, nowMs)), empty.ToMs)
	if untilMs <= empty.FromMs {
		return 0
	}
	return untilMs
}

// lifetimes returns the first entries of a unit. The current one comes last.
func (s *survey) lifetimes(ctx context.Context, u meter.Unit, nowMs int64) (list []lifetime) {
	unit := s.units[u]
	if untilMs := s.expiredUntil(ctx, u, nowMs); untilMs != 0 {
		list = append(list, lifetime{Unit: u, ToMs: untilMs})
	}
	current := lifetime{Unit: u, KeptMs: unit.configuredMs}
	if u == meter.Month { // the months before a cluster's first are empty, and not expired
		current.FromMs = meter.Month.Start(nowMs)
		for _, other := range s.units {
			current.FromMs = meter.Month.Start(min(current.FromMs, other.firstMs))
		}
		unit.shorter.FromMs = current.FromMs
	}
	if unit.shorter.ToMs != 0 {
		list = append(list, unit.shorter)
	}
	return append(list, current)
}
