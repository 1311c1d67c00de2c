package cluster

import (
	"cmp"
	"slices"
	"time"

	"innkeeper/cluster/topology"
)

// nextVoteStep is voteStep for a cluster with failure domains. Only the servers that the topology chooses are promoted, and when
// voteStep has nothing to do, votes move to them one at a time. Without failure domains it equals voteStep.
func nextVoteStep(seats []seat, t topology.Topology, now time.Duration) (serverStep, bool) {
	target := targetVoters(seats, t)
	if target == nil {
		return voteStep(seats, now)
	}
	seats = slices.Clone(seats)
	for i := range seats {
		seats[i].unwanted = !slices.Contains(target, seats[i].ID)
	}
	if step, ok := voteStep(seats, now); ok {
		return step, true
	}
	return rebalanceStep(seats, target, t, now)
}

// targetVoters returns the servers that should vote, or nil if the topology has no preference. The leader and voters that have crashed
// keep their votes.
func targetVoters(seats []seat, t topology.Topology) []string {
	var fixed, voters, spares []string
	for _, s := range slices.SortedFunc(slices.Values(seats), func(a, b seat) int { return cmp.Compare(a.ID, b.ID) }) {
		switch {
		case s.Voter && (s.role == roleUnknown || s.role == roleStaying && s.leads):
			fixed = append(fixed, s.ID)
		case s.role != roleStaying:
		case s.Voter:
			voters = append(voters, s.ID)
		default:
			spares = append(spares, s.ID)
		}
	}
	return t.Voters(fixed, append(voters, spares...), votersMax)
}

// rebalanceStep returns the next step from the current voters to the target. It promotes before it demotes, so that an exchange never
// lowers the number of voters that may fail. It does nothing while a voter is crashed, stopping or restarting.
func rebalanceStep(seats []seat, target []string, t topology.Topology, now time.Duration) (serverStep, bool) {
	var joined time.Duration
	for _, s := range seats {
		if s.role == roleStaying {
			joined = max(joined, s.joined)
		}
	}
	var running []string
	var promote, remove, demote []serverStep
	for _, s := range seats {
		switch {
		case !s.Voter && !s.unwanted:
			promote = append(promote, serverStep{actPromote, s.ID, s.Addr})
		case !s.Voter:
		case s.role == roleLeft && (now-s.since >= awayFor || joined > s.since):
			remove = append(remove, serverStep{actRemove, s.ID, ""})
		case s.role != roleStaying:
			return serverStep{}, false
		default:
			running = append(running, s.ID)
			if s.unwanted {
				demote = append(demote, serverStep{actDemote, s.ID, ""})
			}
		}
	}
	voters := len(running) + len(remove)
	// Going from five voters to three tolerates fewer node failures. That is worth it only to survive the loss of a domain.
	if len(target) < voters-1 && (t.KeepsQuorum(running, voters) || !t.KeepsQuorum(target, len(target))) {
		return serverStep{}, false
	}
	if voters > len(target) && voters%2 == 0 {
		promote = nil // complete the exchange that is under way
	}
	steps := slices.Concat(promote, remove, demote)
	if len(steps) == 0 {
		return serverStep{}, false
	}
	return steps[0], true
}
