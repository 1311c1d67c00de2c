package cluster

import (
	"context"
	"slices"

	"innkeeper/actor/std/sleep"
)

// leave has this boot's death committed, and then transfers leadership if this node leads. It takes at most LeaveTimeout.
func (r *renewer) leave() {
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.LeaveTimeout)
	defer cancel()
	for ctx.Err() == nil {
		a, err := r.tellLeader(ctx, kindLeave)
		if err == nil && (a.verdict == verdictGranted || a.verdict == verdictDead) {
			break
		}
		sleep.For(ctx, retryEvery)
	}
	others := slices.DeleteFunc(r.cfg.Log.View().core().live(), func(p Peer) bool { return p.Node == r.me.Node })
	if ctx.Err() == nil && r.cfg.Log.IsLeader() && len(others) > 0 {
		if err := r.cfg.Log.Transfer(ctx, ""); err != nil {
			r.log.Info("leadership transfer failed", "reason", err)
		}
	}
}

// tellLeader sends kindLeave or kindWithdraw to the presumed leader.
func (r *renewer) tellLeader(ctx context.Context, kind byte) (answer, error) {
	node := r.self.lastGrant.Load().leader
	if r.cfg.Log.IsLeader() {
		node = r.me.Node
	} else if l := r.cfg.Log.Leader(); l != "" && l != r.me.Node {
		node = l
	}
	if node == "" {
		return answer{verdict: verdictGranted}, nil // never been a member
	}
	b, err := r.links.Request(ctx, node, kind, nil)
	if err != nil {
		return answer{}, err
	}
	return decodeAnswer(b)
}

// resign asks all linked nodes to declare this boot dead, since a node with a stalled log does not know which of them leads.
func (r *renewer) resign(ctx context.Context, reason string) (committed bool) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.RenewEvery)
	defer cancel()
	nodes := r.linkedCore()
	results := make(chan bool, len(nodes))
	for _, node := range nodes {
		go func() {
			body, err := r.links.Request(ctx, node, kindLeave, []byte(reason))
			if err != nil {
				results <- false
				return
			}
			a, err := decodeAnswer(body)
			results <- err == nil && (a.verdict == verdictGranted || a.verdict == verdictDead)
		}()
	}
	for range nodes {
		if <-results {
			committed = true
			cancel()
		}
	}
	return committed
}
