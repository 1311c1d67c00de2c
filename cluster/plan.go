package cluster

import (
	"slices"
	"strings"
)

// findings are what a leader holds to be true besides the view: all that a plan is made from.
type findings struct {
	dead   map[Peer]bool     // live boots in the view that are surely gone
	left   map[Peer]bool     // those of them that were stopped in order
	joined map[string]Member // by node: boots to be made members, in place of any other boot of the node
	moved  map[string]Member // by node: members whose addresses changed
	leaves map[Peer]bool     // live boots that want to hand over what they own
	cold   *coldWatch
	inSync func(part uint32) []string // nodes that have a partition's messages; nil: not known
}

// plan gives the change that brings the view to what the findings ask for: members, and as much of the placement over
// those that are then alive as cannot wait (see moves for the rest). It is empty when there is nothing to do. TimeMs is
// left to the caller.
func plan(view *View, f findings) MembershipChange {
	change := MembershipChange{IfVersion: view.Version}
	next := map[string]Member{}
	for _, m := range view.Members {
		next[m.Node] = m
	}
	bounced := map[string]bool{}
	for _, m := range view.Members {
		if m.State != Dead && f.dead[m.Peer()] {
			if f.left[m.Peer()] || m.State == Leaving {
				m.Gossip = "" // see Member.Left
			}
			m.State = Dead
		} else if now, ok := f.moved[m.Node]; ok && m.State != Dead && now.Boot == m.Boot {
			now.State = m.State
			m = now
		}
		if m.State == Alive && f.leaves[m.Peer()] {
			m.State = Leaving
		}
		if j, ok := f.joined[m.Node]; ok && j.Boot != m.Boot {
			// A boot that is gone already has lost its partitions; one that is replaced while it counts as live hands them down.
			bounced[m.Node] = next[m.Node].State != Dead
			m = j
			m.State = Alive
		}
		if m != next[m.Node] {
			change.Members = append(change.Members, m)
			next[m.Node] = m
		}
	}
	for node, j := range f.joined {
		if _, known := next[node]; !known {
			j.State = Alive
			change.Members = append(change.Members, j)
			next[node] = j
		}
	}
	slices.SortFunc(change.Members, func(a, b Member) int { return strings.Compare(a.Node, b.Node) })

	var members []Member
	live := map[string]bool{}
	for _, m := range next {
		members = append(members, m)
		live[m.Node] = m.State != Dead
	}
	candidates := view.candidates(members)
	for _, node := range view.cordoned {
		live[node] = live[node] && slices.Contains(candidates, node) // it refuses publishes, so its partitions cannot wait for a planned move
	}
	change.Slots = stage(topologyOf(members), view.Table, candidates, live, bounced, f.inSync)
	change.Cold = f.cold != nil && f.cold.completes(members)
	return change
}
