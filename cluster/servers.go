package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// raftConfigurator keeps the Raft configuration and the location of the leader in line with the members.
type raftConfigurator struct {
	*leaderLoop
	liveness *livenessTracker
	history  memberHistory

	due       bool // set at each tick, and after each change
	busy      bool
	retryAt   time.Time
	strangers map[string]time.Duration // since when nonvoters have been neither members nor joiners; boottime
	stuck     string                   // what logStuck logged last
	regions   regionWatch
}

// changeServers makes one change of the Raft configuration, if one is due. If a step fails it tries the next, so that an obstacle for
// one node does not delay the others.
func (r *raftConfigurator) changeServers() {
	if !r.due || r.busy || time.Now().Before(r.retryAt) {
		return
	}
	r.due = false
	steps, stuck := r.serverSteps()
	if len(steps) == 0 {
		r.logStuck(stuck)
		return
	}
	r.busy = true
	r.background(serverFor, func(ctx context.Context) func() {
		var done string
		for _, step := range steps {
			err := step.do(ctx, r.cfg.Log)
			if err == nil {
				done = step.String()
				break
			}
			stuck = append(stuck, fmt.Sprintf("%v: %v", step, err))
			if ctx.Err() != nil {
				break
			}
		}
		return func() {
			r.busy = false
			if done == "" {
				r.logStuck(stuck)
				r.retryAt = time.Now().Add(retryAfter)
				return
			}
			r.log.Info("servers changed", "change", done)
			r.due = true
		}
	})
}

// logStuck logs why no step can be made, unless the reasons are unchanged.
func (r *raftConfigurator) logStuck(stuck []string) {
	reasons := strings.Join(stuck, "; ")
	if reasons != r.stuck && reasons != "" {
		r.log.Info("Raft configuration change failed or postponed", "reason", reasons)
	}
	r.stuck = reasons
}

// serverSteps are the steps that can be made now, best first, and what is in the way of others.
func (r *raftConfigurator) serverSteps() (steps []serverStep, stuck []string) {
	view, now := r.cfg.Log.View().core(), r.cfg.Boottime()
	want := map[string]string{}
	for _, m := range view.Members {
		if m.State == Alive {
			want[m.Node] = m.Cluster
		}
	}
	for node, j := range r.liveness.joiners {
		if !IsGateway(node) {
			want[node] = j.member.Cluster
		}
	}
	servers := r.cfg.Log.Servers()
	steps, stuck = addressSteps(servers, want, func(s Server) bool {
		m, known := view.Member(s.ID)
		return r.liveness.joiners[s.ID] == nil && (!known && !s.Voter || known && m.Left())
	}, func(s Server, by string) bool {
		m, known := view.Member(s.ID)
		return known && m.State == Dead && r.liveness.joiners[s.ID] == nil && r.links.Session(by) != 0 // the link shows who answers there
	})
	seats := r.seats(view, servers, now)
	if step, ok := nextVoteStep(seats, topologyOf(view.Members), now); ok && (step.act != actDemote || step.node != r.me.Node) {
		steps = append(steps, step) // a leader that leaves hands over first: see AwaitExit
	}
	for _, s := range seats {
		if s.role == roleLeft && !s.Voter && now-s.since >= awayFor {
			steps = append(steps, serverStep{actRemove, s.ID, ""}) // it is added again when it comes back
		}
	}
	for _, node := range r.lostStrangers(view, servers, now) {
		steps = append(steps, serverStep{actRemove, node, ""}) // likewise
	}
	return steps, stuck
}

// lostStrangers are new nodes that were added as servers, ended before they became members and stayed away for awayFor. As long as they
// are servers, their feature level is unknown, so the cluster cannot raise its own.
func (r *raftConfigurator) lostStrangers(view *View, servers []Server, now time.Duration) (nodes []string) {
	strangers := map[string]time.Duration{}
	for _, s := range servers {
		if _, member := view.Member(s.ID); member || s.Voter || r.liveness.joiners[s.ID] != nil {
			continue
		}
		since, known := r.strangers[s.ID]
		if !known {
			since = now
		}
		strangers[s.ID] = since
		if now-since >= awayFor {
			nodes = append(nodes, s.ID)
		}
	}
	r.strangers = strangers
	return nodes
}

// seats says of each server what this leader knows about it.
func (r *raftConfigurator) seats(view *View, servers []Server, now time.Duration) []seat {
	var seats []seat
	for _, s := range servers {
		m, _ := view.Member(s.ID)
		record := r.history[s.ID]
		seat := seat{Server: s, since: record.since, joined: record.joined, leads: s.ID == r.me.Node}
		at, renewed := r.liveness.renewedAt[m.Peer()]
		fresh := renewed && now-at < joinFresh || s.ID == r.me.Node
		if s.Voter {
			fresh = fresh || now-r.liveness.since < joinFresh // it may not have asked this leader yet
		}
		switch seat.role = roleOf(view, s); {
		case seat.role == roleLeft && r.liveness.joiners[s.ID] != nil, // it is coming back
			seat.role != roleLeft && !fresh:
			seat.role = roleUnknown
		}
		seats = append(seats, seat)
	}
	return seats
}

// serverStep is one change of the servers of the log.
type serverStep struct {
	act  serverAct
	node string
	addr string // of actPlace and actPromote
}

type serverAct string

const (
	actPlace   serverAct = "place" // at an address; who is no server yet becomes one, without a vote
	actRemove  serverAct = "remove"
	actPromote serverAct = "promote"
	actDemote  serverAct = "demote"
)

func (s serverStep) do(ctx context.Context, log Log) error {
	switch s.act {
	case actRemove:
		return log.Remove(ctx, s.node)
	case actPromote:
		return log.Promote(ctx, s.node, s.addr)
	case actDemote:
		return log.Demote(ctx, s.node)
	}
	return log.AddNonvoter(ctx, s.node, s.addr)
}

func (s serverStep) String() string {
	if s.act == actPlace {
		return "place " + s.node + " at " + s.addr
	}
	return string(s.act) + " " + s.node
}

// addressSteps brings every node in want to its address: first those that moved, since others may want the address that
// they leave, then those that are no servers yet. Two servers cannot be at one address. A server in the way of another goes
// if it is nobody any more; those that changed places among themselves are freed by one that is put nowhere for the moment.
// So is a dead one at whose address another node answers: it keeps its vote until the other one can have it, since its disk may
// come back elsewhere. Anybody else in the way stays, and who wants the address waits (stuck says so).
func addressSteps(servers []Server, want map[string]string, nobody func(Server) bool, replaced func(s Server, by string) bool) (steps []serverStep, stuck []string) {
	addrs, holders := map[string]string{}, map[string]Server{}
	for _, s := range servers {
		addrs[s.ID], holders[s.Addr] = s.Addr, s
	}
	var moved, missing []string
	for _, node := range slices.Sorted(maps.Keys(want)) {
		if addr, ok := addrs[node]; !ok {
			missing = append(missing, node)
		} else if addr != want[node] {
			moved = append(moved, node)
		}
	}
	// circular says whether node, all in whose way and those in theirs want each other's addresses. Each has one in its way
	// at most, so the walk is a line: it ends, or comes back.
	circular := func(node string) bool {
		at := node
		for range servers {
			holder, held := holders[want[at]]
			if at = holder.ID; !held || want[at] == "" {
				return false
			}
			if at == node {
				return true
			}
		}
		return false
	}
	for _, node := range append(moved, missing...) {
		addr := want[node]
		holder, held := holders[addr]
		switch {
		case !held:
			steps = append(steps, serverStep{actPlace, node, addr})
		case nobody(holder):
			steps = append(steps, serverStep{actRemove, holder.ID, ""})
		case circular(node), replaced(holder, node):
			steps = append(steps, serverStep{actPlace, holder.ID, nowhere(holder.ID)})
		default:
			stuck = append(stuck, fmt.Sprintf("place %s at %s: the address of %s; if that node is permanently lost, remove it", node, addr, holder.ID))
		}
	}
	return steps, stuck
}

// nowhere is an address of a server's own that nobody can dial: it has no port.
func nowhere(node string) string { return "moving/" + node }
