package cluster

import (
	"context"
	"time"

	"innkeeper/cluster/link"
)

// AwaitExit waits until the others have a majority without this node, as it must before a node stops in order: the leader
// then takes its vote and those of nodes that left before (see voteStep). It returns at once when the others do not depend on
// this node, when all of them are about to leave too, and when this node is cut off. The node goes on serving meanwhile.
// told is called once if there is anything to wait for. The error is that of ctx.
func (c *Cluster) AwaitExit(ctx context.Context, told func()) error {
	tick := time.NewTicker(withdrawPoll)
	defer tick.Stop()
	var asked time.Time
	for {
		view := c.cfg.Log.View()
		stay, voter := c.successors(view.core())
		if stay == 0 || !c.LeaseHeld() || !view.holds(c.me) {
			return nil
		}
		if told != nil {
			told()
			told = nil
		}
		if time.Since(asked) >= retryEvery {
			if me, _ := view.Member(c.me.Node); me.State != Leaving {
				if _, err := c.renew.tellLeader(ctx, kindWithdraw); err != nil {
					c.log.Debug("could not notify the leader that this node is leaving", "reason", err)
				}
			} else if voter != "" && c.cfg.Log.IsLeader() {
				if err := c.cfg.Log.Transfer(ctx, voter); err != nil {
					c.log.Debug("leadership was not transferred", "to", voter, "reason", err)
				}
			}
			asked = time.Now()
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

// successors counts the nodes that would stay behind without a majority if this node stopped now: 0 when they have one.
// voter is one of them that could lead.
func (c *Cluster) successors(view *View) (stay int, voter string) {
	staying := map[string]bool{}
	for _, m := range view.Members {
		if m.State == Alive && m.Node != c.me.Node && c.links.Session(m.Node) != 0 {
			staying[m.Node] = true
		}
	}
	voters, votes, mine := 0, 0, false
	for _, s := range c.cfg.Log.Servers() {
		if !s.Voter {
			continue
		}
		voters++
		mine = mine || s.ID == c.me.Node
		if staying[s.ID] {
			votes++
			voter = s.ID
		}
	}
	if !mine || votes >= majority(voters) {
		return 0, voter
	}
	return len(staying), voter
}
