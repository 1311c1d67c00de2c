package coverage

import (
	"math"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/telemetry/meter"
)

// survey is what the stored intervals reveal about the retention of older releases, which did not record it.
type survey struct {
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

// takeSurvey reads the keys of all stored intervals, and one block of each unit.
func takeSurvey(log tables.Log, archive *meter.Archive, retention meter.Retention) *survey {
	s := new(survey)
	for u := range meter.Month + 1 {
		keptMs := retention[u].Milliseconds()
		s.units[u] = unitSurvey{keptMs, math.MaxInt64, math.MaxInt64, lifetime{Unit: u, KeptMs: keptMs}, map[meter.Period]struct{}{}}
	}
	for _, table := range []string{meter.TableRows, meter.TablePacks, meter.TableBlocks} {
		rows, _ := log.Rows(table)
		for _, row := range rows {
			u, starts, ok := meter.StartsOf(table, row.Key)
			if !ok {
				continue
			}
			unit := &s.units[u]
			if table != meter.TableBlocks {
				unit.firstMs = min(unit.firstMs, starts.FromMs)
			} else if starts.FromMs < unit.storedFromMs {
				// A lost file must not stop the meter. The reads that need it fail.
				if firstMs, err := meter.FirstInBlock(archive, meter.Stored{Key: row.Key, Value: row.Value}); err == nil {
					unit.firstMs = min(unit.firstMs, firstMs)
				}
			}
			unit.active[meter.Period{FromMs: starts.FromMs, ToMs: u.End(u.Start(starts.ToMs - 1))}] = struct{}{}
			unit.add(starts, row.ExpireMs)
			s.newestMs = max(s.newestMs, starts.FromMs)
		}
	}
	return s
}

func (u *unitSurvey) add(starts meter.Period, expireMs int64) {
	u.storedFromMs = min(u.storedFromMs, starts.FromMs)
	if expireMs != 0 && expireMs < starts.FromMs+u.configuredMs {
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

// lifetimes returns the first entries of a unit. The current one comes last.
func (s *survey) lifetimes(u meter.Unit, nowMs int64) (list []lifetime) {
	unit := s.units[u]
	// An active interval has active finer ones. If they are missing although the configured retention would have kept them, it was shorter.
	missing := meter.Period{FromMs: nowMs - unit.configuredMs, ToMs: min(unit.storedFromMs, u.Start(nowMs))}
	if slices.ContainsFunc(s.units[u+1:], func(coarser unitSurvey) bool { return coarser.activeWithin(missing) }) {
		list = append(list, lifetime{Unit: u, ToMs: missing.ToMs})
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
