package workers

import "slices"

// keptSkips bounds State.skips. A worker cannot renew its lease with a skipped cursor, so only recent ranges matter.
const keptSkips = 16

// skip is a range of the counter that this log has not used. It is stored in snapshots.
type skip struct {
	After uint64 `json:"after"`
	Last  uint64 `json:"last"`
}

// BeginTimeline skips the numbers that the cluster may have issued before it returned to an old copy of its disks. Sessions continue,
// because this is usually an ordinary restart.
func (s *State) BeginTimeline(timeMs int64) {
	before := s.last
	if before == 0 {
		return // the first group advances the counter
	}
	s.advance(timeMs)
	s.skips = slices.Concat(s.skips[max(0, len(s.skips)+1-keptSkips):], []skip{{before, s.last}})
}

// Lost reports whether a cursor comes from a history that the log no longer has. Its worker may run jobs that the log does not know.
func (s *State) Lost(cursor uint64) bool {
	return cursor > s.last || slices.ContainsFunc(s.skips, func(k skip) bool { return k.After < cursor && cursor <= k.Last })
}
