package cluster

import (
	"context"
	"time"

	"innkeeper/actor/std/backoff"
)

// The pause between two attempts to give up leadership doubles, so that a fault which affects every leader causes ever fewer elections.
const stepDownMin, stepDownMax = time.Second, 10 * time.Minute

// selfCheck finds out that the leader is the node that cannot be reached. Raft uses connections that the leader opens, so it does not
// notice when the members cannot open theirs. Their leases would expire, and the leader would declare the healthy majority dead.
type selfCheck struct {
	*leaderLoop
	liveness *livenessTracker

	busy    bool
	pause   time.Duration // kept across terms
	retryAt time.Duration // boottime
	until   time.Duration // boottime at which the suspicion ends
}

// unheardQuorum returns the voters that are live members and match unheard, if they could elect a leader without this node. Non-voters and
// gateway nodes do not count: any number of them can fail while the leader is healthy. With one or two voters, it returns nil.
func unheardQuorum(view *View, servers []Server, me string, unheard func(Peer) bool) (nodes []string) {
	voters := 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		m, known := view.Member(s.ID)
		if known && m.State != Dead && s.ID != me && unheard(m.Peer()) {
			nodes = append(nodes, s.ID)
		}
	}
	if len(nodes) < majority(voters) {
		return nil
	}
	return nodes
}

// check reports whether the leader suspects itself, and then tries to transfer leadership. It does so early enough for the members to
// renew their leases with the successor. A link that works clears the suspicion, because a node that restarts renews nothing at first.
func (s *selfCheck) check(view *View, now time.Duration) (suspect bool) {
	limit := s.cfg.LeaseTTL/2 + s.cfg.LeaseMargin
	servers := s.cfg.Log.Servers()
	silent := func(p Peer) bool { return s.liveness.silence(p, now) >= limit && !s.links.IsResponsive(p.Node) }
	unheard := unheardQuorum(view, servers, s.me.Node, silent)
	if unheard == nil {
		// Members fall silent at different times. The first lease must not expire while the others have already lost their links.
		failing := func(p Peer) bool { return silent(p) || s.links.Session(p.Node) == 0 }
		return now < s.until || unheardQuorum(view, servers, s.me.Node, failing) != nil
	}
	s.until = now + s.cfg.LeaseTTL // when the links return, the members need time to renew
	if !s.busy && now >= s.retryAt {
		s.pause = backoff.Next(s.pause, stepDownMin, stepDownMax)
		s.retryAt = now + s.pause
		s.stepDown(unheard)
	}
	return true
}

func (s *selfCheck) stepDown(unheard []string) {
	s.log.Warn("giving up leadership because most voters cannot reach this node; check node.cluster_advertise and the firewall of its cluster port",
		"voters", unheard, "address", s.cfg.ClusterAdvertise)
	s.busy = true
	s.background(serverFor, func(ctx context.Context) func() {
		if err := s.cfg.Log.Transfer(ctx, ""); err != nil {
			s.log.Info("leadership was not transferred", "reason", err)
		}
		return func() { s.busy = false }
	})
}

// resetIfHeard ends the backoff once the links work again, whether or not this node leads.
func (s *selfCheck) resetIfHeard(view *View) {
	if s.pause > 0 && unheardQuorum(view, s.cfg.Log.Servers(), s.me.Node, func(p Peer) bool { return !s.links.IsResponsive(p.Node) }) == nil {
		s.pause, s.retryAt = 0, 0
	}
}
