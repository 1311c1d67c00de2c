package cluster

import (
	"context"
	"fmt"
	"time"

	"innkeeper/actor/std/plural"
	"innkeeper/cluster/link"
)

const (
	// settlePoll is how often a new node looks whether it is settled in.
	settlePoll = 50 * time.Millisecond
	// settleAsk bounds one round of questions to the owners of partitions.
	settleAsk = 2 * time.Second
)

// Settle waits until the cluster has done all that it does by itself with this node as a new one: until votes and
// partitions are where they will stay, and partitions have in-sync replicas. From then on the next node may be replaced. told
// is called with what it waits for, each time that changes. The error is that of ctx.
func (c *Cluster) Settle(ctx context.Context, told func(reason string)) error {
	tick := time.NewTicker(settlePoll)
	defer tick.Stop()
	last := ""
	for {
		reason := c.unsettled(ctx)
		if reason == "" {
			return nil
		}
		if reason != last {
			told(reason)
			last = reason
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.ctx.Done():
			return link.ErrClosed
		}
	}
}

// unsettled says what is still to be done before the cluster is as it will stay; "" when nothing is.
func (c *Cluster) unsettled(ctx context.Context) string {
	view := c.self.placementView()
	if !view.holds(c.me) || !c.LeaseHeld() {
		return "this node is not a member of the cluster yet"
	}
	leader, seats := c.cfg.Log.Leader(), seatsToCome(view, c.cfg.Log.Servers())
	for i := range seats {
		seats[i].leads = seats[i].ID == leader
	}
	if step, ok := nextVoteStep(seats, topologyOf(view.Members), awayFor); ok {
		return fmt.Sprintf("the Raft configuration is changing to the running nodes (next: %v)", step)
	}
	if list, _ := moves(view); len(list) > 0 {
		return plural.Count(len(list), "partition") + " must still move to a new owner"
	}
	questions := map[string]*question{}
	for part, slot := range view.Table.Slots {
		if slot.Owner == "" || slot.Follower == "" {
			continue
		}
		q := questions[slot.Owner]
		if q == nil {
			q = &question{version: view.Version}
			questions[slot.Owner] = q
		}
		q.parts = append(q.parts, asked{uint32(part), slot.Epoch, slot.Follower})
	}
	ctx, cancel := context.WithTimeout(ctx, settleAsk)
	defer cancel()
	if (progress{c.env}).awaitAll(ctx, questions); ctx.Err() != nil || c.cfg.Log.View().Version != view.Version {
		return "not all partitions have an in-sync replica yet"
	}
	return ""
}

// seatsToCome are the servers of the log as a leader sees them at awayFor, when nothing happens after 0.
func seatsToCome(view *View, servers []Server) []seat {
	var seats []seat
	for _, s := range servers {
		seats = append(seats, seat{Server: s, role: roleOf(view, s)})
	}
	return seats
}

// Expendable says whether the others will have a majority when a node stops in order: at once, or when the leader has moved
// votes.
func (c *Cluster) Expendable(node string) bool {
	return expendable(seatsToCome(c.cfg.Log.View(), c.cfg.Log.Servers()), node)
}

func expendable(seats []seat, node string) bool {
	for i := range seats {
		if seats[i].ID == node {
			seats[i].role = roleGoing
		}
	}
	for {
		step, ok := voteStep(seats, awayFor)
		if !ok {
			break
		}
		for i := range seats {
			if seats[i].ID == step.node {
				seats[i].Voter = step.act == actPromote
			}
		}
	}
	voters, votes := 0, 0
	for _, s := range seats {
		if s.Voter {
			voters++
			if s.role == roleStaying {
				votes++
			}
		}
	}
	return votes >= majority(voters)
}

// Awaited lists the voters that do not answer while no leader is known: who has to be started before this node can serve. sole
// says that it is one node which alone has a vote: it stopped last.
func (c *Cluster) Awaited() (voters []Server, sole bool) {
	if c.cfg.Log.Leader() != "" {
		return nil, false
	}
	all := 0
	for _, s := range c.cfg.Log.Servers() {
		if !s.Voter {
			continue
		}
		all++
		if c.links.Session(s.ID) == 0 {
			voters = append(voters, s)
		}
	}
	return voters, all == 1 && len(voters) == 1
}

// Incomplete says whether too few other nodes are reached for a majority, or for founding the cluster.
func (c *Cluster) Incomplete() bool {
	voters, up := 0, 0
	for _, s := range c.cfg.Log.Servers() {
		if s.Voter {
			voters++
			if c.links.Session(s.ID) != 0 {
				up++
			}
		}
	}
	if voters > 0 {
		return up < majority(voters)
	}
	nodes := c.role.Nodes()
	for _, n := range nodes {
		if n.InCluster() {
			return false // it joins
		}
	}
	return len(nodes)+1 < c.cfg.BootstrapExpect
}
