package topology

import "slices"

// Voters chooses an odd number of Raft voters, up to limit. The result includes all of fixed, even if that makes it larger. Earlier
// candidates win ties, so listing the current voters first avoids needless changes.
//
// It returns the largest set that keeps a quorum when any one failure domain is lost, or the largest set if there is no such set.
// It returns nil if topology has no say: a candidate's domain is unknown, or there are fewer than three nodes.
func (t Topology) Voters(fixed, candidates []string, limit int) []string {
	if len(t.Locations) == 0 || !t.locates(candidates, t.Level()) {
		return nil
	}
	var largest []string
	n := min(limit, len(fixed)+len(candidates))
	for size := n - 1 + n%2; size >= MinDomains; size -= 2 {
		voters := t.spread(fixed, candidates, size, t.Preferred)
		if t.KeepsQuorum(voters, len(voters)) {
			return voters
		}
		if largest == nil {
			largest = voters
		}
	}
	return largest
}

// KeepsQuorum reports whether the running voters remain a majority of all voters after the loss of any one failure domain.
func (t Topology) KeepsQuorum(running []string, voters int) bool {
	return !slices.ContainsFunc(running, func(node string) bool {
		return len(running)-max(1, t.sharing(node, running, t.Level())) <= voters/2
	})
}
