package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"innkeeper/cluster/topology"
)

const (
	// regionsEvery is how often the leader looks after the goals that concern regions. It also waits that long after its election.
	regionsEvery = 10 * time.Second
	// leaderCandidateAge is how long a node must have been a member before the lead moves to it, so that a crash loop causes no elections.
	leaderCandidateAge = 15 * time.Second
)

// regionWatch is the leader's state for tendRegions.
type regionWatch struct {
	next     time.Duration // boottime of the next look
	previous []string      // problems found by the latest look
	logged   []string
}

// tendRegions reports goals that the cluster cannot meet, and moves the lead to the preferred region.
func (r *raftConfigurator) tendRegions(placement func() *View, now time.Duration, mayTransfer bool) {
	w := &r.regions
	if now < max(w.next, r.liveness.since+regionsEvery) {
		return
	}
	w.next = now + regionsEvery
	view := placement()

	// A problem is logged when two looks in a row find it, which passes over nodes that are still starting.
	problems := topologyProblems(view)
	lasting := slices.DeleteFunc(slices.Clone(problems), func(p string) bool { return !slices.Contains(w.previous, p) })
	for _, problem := range lasting {
		if !slices.Contains(w.logged, problem) {
			r.log.Error("invalid cluster topology", "reason", problem)
		}
	}
	w.previous, w.logged = problems, lasting

	t := topologyOf(view.Members)
	if t.PreferredRegion == "" || r.busy || !mayTransfer {
		return
	}
	// Over a relay, a transfer is too slow for Raft's timeout, and a return to the direct path would interrupt it and force an election.
	excluded := slices.Concat(view.cordoned, r.links.Relayed())
	to := preferredLeader(r.seats(view, r.cfg.Log.Servers(), now), t, excluded, now)
	if to == "" {
		return
	}
	r.busy = true
	r.background(serverFor, func(ctx context.Context) func() {
		if err := r.cfg.Log.Transfer(ctx, to); err != nil {
			r.log.Info("leadership transfer to the preferred region failed", "to", to, "reason", err)
		} else {
			r.log.Info("leadership transferred to the preferred region", "to", to, "region", t.PreferredRegion)
		}
		return func() { r.busy = false }
	})
}

// preferredLeader returns the voter that should take over from a leader outside the preferred region, or "".
func preferredLeader(seats []seat, t topology.Topology, excluded []string, now time.Duration) (node string) {
	for _, s := range seats {
		switch {
		case !t.Preferred(s.ID):
		case s.leads:
			return ""
		case node == "" && s.Voter && s.role == roleStaying && now-s.since >= leaderCandidateAge && !slices.Contains(excluded, s.ID):
			node = s.ID
		}
	}
	return node
}

// topologyProblems explains why the cluster cannot meet the goals that its members declare. Crashed members count, because the loss of a
// region is no error in the configuration.
func topologyProblems(view *View) []string {
	t := topologyOf(view.Members)
	var nodes, dissenting []string
	for _, m := range view.Members {
		a := m.Attributes
		if m.Left() || a.Role != RoleCore {
			continue
		}
		nodes = append(nodes, m.Node)
		if m.State != Dead && (a.Survive != t.Survive || a.PreferredRegion != t.PreferredRegion) {
			dissenting = append(dissenting, m.Node)
		}
	}
	problems := t.Check(nodes)
	if len(dissenting) > 0 {
		problems = append(problems, fmt.Sprintf("cluster.survive or cluster.preferred_region on %s is ignored, because a majority of the nodes does not have the same value; use the same values on all nodes",
			strings.Join(dissenting, ", ")))
	}
	return problems
}
