package cluster

import (
	"context"
	"slices"
	"time"
)

// Between regions, a relay to the leader can take longer to set up than the rest of a lease. A member whose renewal is overdue therefore
// also sends it through its neighbors. The lease still counts from before the request, so the path does not matter for safety.
const (
	// indirectAfter is how long a renewal may be unanswered before it is sent indirectly, and indirectEvery how often that is repeated.
	indirectAfter, indirectEvery = 600 * time.Millisecond, 400 * time.Millisecond
	// indirectFor bounds the time for which indirect renewals alone keep a node a member. Without a link to the leader it applies no
	// changes, and every new owner waits for it.
	indirectFor = 20 * time.Second
)

// indirectRenewals is the renewer's state for them.
type indirectRenewals struct {
	leader     string        // the node that most recently granted a lease or was named as the leader
	lastDirect time.Duration // boottime of the latest grant on the link itself; 0 before the first
	next       time.Time     // no request before
	running    int
}

// renewIndirectly sends a renewal through the neighbors if that is due. It returns when to check again, or the zero time.
func (r *renewer) renewIndirectly(now time.Time) time.Time {
	s, boottime := &r.indirect, r.cfg.Boottime()
	if !r.cfg.Relay || s.lastDirect == 0 || boottime-s.lastDirect > indirectFor ||
		r.outcast || r.self.dead.Load() || r.self.stopping.Load() {
		return time.Time{}
	}
	if early := r.self.lease.left(boottime) - (r.cfg.LeaseTTL - r.cfg.RenewEvery - indirectAfter); early > 0 {
		return now.Add(early)
	}
	if now.Before(s.next) {
		return s.next
	}
	s.next = now.Add(indirectEvery)
	view := r.cfg.Log.View()
	if r.cfg.Log.IsLeader() || !r.policy.mayRenew(view) {
		return s.next
	}
	for _, node := range slices.Compact([]string{s.leader, r.cfg.Log.Leader()}) {
		if node == "" || node == r.me.Node || s.running >= 2*asksMax {
			continue
		}
		s.running++
		r.send(renewed{node: node, indirect: true}, r.renewal(r.member(), view), func(ctx context.Context, kind byte, payload []byte) ([]byte, error) {
			return r.links.RequestIndirectly(ctx, node, kind, payload)
		})
	}
	return s.next
}

// takeIndirect acts on the outcome of an indirect renewal.
func (r *renewer) takeIndirect(res renewed) {
	switch a := res.answer; {
	case res.err != nil:
	case a.verdict == verdictGranted && !r.outcast: // the nodes that refuse an outcast can have it declared dead at any time
		r.granted(res)
	case a.verdict == verdictNotLeader && a.node != "":
		r.indirect.leader = a.node
	case a.verdict == verdictDead:
		r.self.markDead("the leader reports it")
	}
}
