package cluster

import (
	"context"
	"time"

	"innkeeper/cluster/link"
)

// earlyMax bounds the requests that wait for a new leader's barrier.
const earlyMax = 4096

// memberRequest is a request to the coordinator.
type memberRequest struct {
	kind    byte // kindRenew, kindLeave or kindWithdraw
	from    Peer
	renewal renewal
	reason  string // of a leave that is not an orderly stop; see Suspend
	arrived time.Duration
	reply   chan answer // capacity 1
}

func (c *coordinator) serveRenewal(ctx context.Context, from Peer, body []byte) ([]byte, error) {
	r, err := decodeRenewal(body)
	if err != nil {
		return nil, err
	}
	if r.member.Peer() != from {
		return nil, errWire // a node renews only its own lease
	}
	return c.submit(ctx, memberRequest{kind: kindRenew, from: from, renewal: r})
}

// serveLeave answers when the sender's death is committed.
func (c *coordinator) serveLeave(ctx context.Context, from Peer, reason []byte) ([]byte, error) {
	return c.submit(ctx, memberRequest{kind: kindLeave, from: from, reason: string(reason[:min(len(reason), reasonMax)])})
}

// serveWithdrawal begins to move the sender's partitions to other nodes.
func (c *coordinator) serveWithdrawal(ctx context.Context, from Peer, _ []byte) ([]byte, error) {
	return c.submit(ctx, memberRequest{kind: kindWithdraw, from: from})
}

// submit passes a request to the loop and waits for the answer.
func (c *coordinator) submit(ctx context.Context, r memberRequest) ([]byte, error) {
	r.arrived, r.reply = c.cfg.Boottime(), make(chan answer, 1)
	for queue := c.requests; ; queue = nil {
		select {
		case queue <- r:
		case a := <-r.reply:
			return appendAnswer(nil, a), nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-c.ctx.Done():
			return nil, link.ErrClosed
		}
	}
}

// receive answers a request, or queues it for a later step.
func (c *coordinator) receive(r memberRequest) {
	switch {
	case c.term == 0 || !c.cfg.Log.IsLeader():
		r.reply <- c.notLeader()
		return
	case !c.ready && len(c.early) >= earlyMax:
		r.reply <- answer{verdict: verdictWait}
		return
	case !c.ready:
		c.early = append(c.early, r)
		return
	}
	view := c.cfg.Log.View()
	m, _ := view.Member(r.from.Node)
	switch isMember := m.Peer() == r.from; {
	case !isMember && r.kind != kindRenew:
		r.reply <- answer{verdict: verdictGranted} // it never was a member, or has been replaced
	case !isMember && r.renewal.replaces != m.Boot:
		r.reply <- answer{verdict: verdictChallenge, boot: m.Boot}
	case !isMember:
		c.liveness.recordJoin(r, view.Version)
		r.reply <- answer{verdict: verdictWait}
	case m.State == Dead:
		r.reply <- answer{verdict: verdictDead}
	case r.kind == kindWithdraw:
		c.withdrawing[r.from] = true
		r.reply <- answer{verdict: verdictGranted}
	case r.kind == kindLeave && !IsGateway(r.from.Node) && len(view.core().live()) == 1:
		r.reply <- answer{verdict: verdictGranted} // no node could take over, so it stays a member until it returns
	case r.kind == kindLeave:
		c.leaving[r.from] = append(c.leaving[r.from], r)
	default:
		c.liveness.recordRenewal(r, m)
		c.cold.renewed(r.from, r.renewal.recovering && r.renewal.coldMs == view.ColdMs)
		c.renewals = append(c.renewals, r)
	}
}

// notLeader is the answer that names the leader, if it is known.
func (c *coordinator) notLeader() answer {
	a := answer{verdict: verdictNotLeader, node: c.cfg.Log.Leader()}
	if m, ok := c.cfg.Log.View().Member(a.node); ok {
		a.addr = m.Cluster
	}
	for _, n := range c.directory.Nodes() {
		if n.Node == a.node {
			a.addr = n.Addr
		}
	}
	return a
}

// verify confirms leadership with a quorum, and then answers the waiting renewals. The check begins after they arrived, so no other
// leader can have declared their senders dead before.
func (c *coordinator) verify() {
	if c.busy.verify || len(c.renewals) == 0 {
		return
	}
	term, batch := c.term, c.renewals
	c.busy.verify, c.renewals = true, nil
	c.background(verifyFor, func(ctx context.Context) func() {
		err := c.cfg.Log.Verify(ctx)
		return func() {
			c.busy.verify = false
			for _, r := range batch {
				if err != nil || term != c.term || !c.ready {
					r.reply <- answer{verdict: verdictWait}
				} else {
					r.reply <- c.grant(r.from)
				}
			}
		}
	})
}

func (c *coordinator) grant(p Peer) answer {
	view := c.cfg.Log.View()
	switch m, _ := view.Member(p.Node); {
	case c.ending[p] || len(c.leaving[p]) > 0 || m.Peer() != p:
		return answer{verdict: verdictWait}
	case m.State == Dead:
		return answer{verdict: verdictDead}
	}
	c.count.leasesGranted.Add(1)
	return answer{verdict: verdictGranted, ttl: c.cfg.LeaseTTL, recovering: c.cold.underWay(view), coldMs: view.ColdMs, permissions: c.permissionsVersion()}
}
