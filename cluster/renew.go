package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/link"
)

const (
	retryEvery = 100 * time.Millisecond // after an ask that brought nothing
	asksMax    = 4                      // under way at once, to one node: one that is silent takes nothing from the others
	// urgentFor is how long a node that most others refuse may wait for a leader that it can still reach to renew its
	// lease. It is shorter than RefusedFor, after which the others may take it for dead.
	urgentFor = 250 * time.Millisecond
)

// renewer keeps this node's lease: it finds the leader, asks, and gives the lease back when the others may be about to take
// this node for dead. One goroutine (run) owns the state; each ask has a goroutine of its own while it is under way.
type renewer struct {
	*env
	self   *localMember
	policy leasePolicy
	twins  *twinDetector

	leaderChanged wakeup.Signal
	results       chan renewed

	// Owned by run.
	asking   map[string]int // asks under way, by node
	next     time.Time      // of the next ask
	last     time.Time      // of the last one
	hint     string         // node that somebody named as leader, "" for none
	turn     int            // whose turn it is to be asked who leads
	declined string         // node whose answer came last, unless that was a grant or a request to wait
	replaces string
	said     []Peer // evidence in the last ask
	live     []Peer // members as of the last ask
	outcast  bool
	urgent   urgency
	indirect indirectRenewals
}

// urgency is a lease that goes back unless it is renewed in time.
type urgency struct {
	on    bool
	since time.Duration // boottime: only an ask from then on counts
	until time.Time
}

// renewed is how an ask ended.
type renewed struct {
	ticket ticket
	node   string
	answer answer
	err    error

	indirect bool // it was sent through other nodes
}

func newRenewer(e *env, self *localMember, policy leasePolicy, twins *twinDetector) *renewer {
	return &renewer{
		env: e, self: self, policy: policy, twins: twins,
		leaderChanged: wakeup.New(), results: make(chan renewed, asksMax), asking: map[string]int{},
	}
}

func (r *renewer) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.ctx.Done():
			return
		case res := <-r.results:
			if res.indirect {
				r.indirect.running--
				r.takeIndirect(res)
			} else {
				r.ended(res.node)
				r.take(res)
			}
		case <-r.leaderChanged:
			r.hint = ""
			r.soon(0)
		case <-r.wake.renewer:
			r.look()
		case <-timer.C:
		}
		now := time.Now()
		if r.urgent.on && !now.Before(r.urgent.until) {
			r.giveBack()
		}
		if !now.Before(r.next) {
			r.ask(now)
		}
		at := r.next
		if r.urgent.on && r.urgent.until.Before(at) {
			at = r.urgent.until
		}
		if due := r.renewIndirectly(now); !due.IsZero() && due.Before(at) {
			at = due
		}
		timer.Reset(max(0, time.Until(at)))
	}
}

// ended counts an ask that is over.
func (r *renewer) ended(node string) {
	if r.asking[node]--; r.asking[node] == 0 {
		delete(r.asking, node)
	}
}

// soon makes the next ask due in d, if it was not due before.
func (r *renewer) soon(d time.Duration) {
	if at := time.Now().Add(d); at.Before(r.next) {
		r.next = at
	}
}

// look acts on what changed about links.
func (r *renewer) look() {
	if gone := r.gonePeers(); !slices.Equal(gone, r.said) {
		if len(gone) > 0 && time.Since(r.last) >= retryEvery/2 {
			r.soon(0)
		} else if len(gone) > 0 {
			r.soon(retryEvery / 2)
		}
	}
	if !r.self.lease.heldAt(r.cfg.Boottime()) {
		if !r.self.admitted() || len(r.asking) == 0 {
			r.soon(retryEvery / 2) // a link more may be the leader's
		}
	}
	if !r.self.admitted() && alone(r.env) {
		r.soon(0) // each step of the start changes the view, and the request costs no other node anything
	}
	// Until the leader has heard that this node knows the members, it may have to wait for the lease when this node dies: see rosters.known.
	if !slices.Equal(r.cfg.Log.View().core().live(), r.live) {
		r.soon(retryEvery / 2)
	}
	r.lookOutcast()
}

// lookOutcast gives the lease back when most live members refuse this node and it has no link to the leader. The leader may be the last
// one that a firewall cuts off, or a node that refuses this one may begin to lead: so it looks again whenever links or the leader change.
// A leader that is linked gets a moment to renew the lease.
func (r *renewer) lookOutcast() {
	live := r.policy.witnesses(r.cfg.Log.View())
	was := r.outcast
	r.outcast = r.cfg.TrustRefused && outcast(r.links.Refusing(convertPeers[link.Peer](live)), len(live))
	if !r.outcast || !r.self.lease.heldAt(r.cfg.Boottime()) {
		return
	}
	if !r.cfg.Log.IsLeader() && r.links.Session(r.cfg.Log.Leader()) == 0 {
		r.giveBack()
		return
	}
	if !was {
		r.urgent = urgency{on: true, since: r.cfg.Boottime(), until: time.Now().Add(urgentFor)}
		r.next = time.Now()
	}
}

func (r *renewer) giveBack() {
	r.urgent.on = false
	r.log.Warn("lease released: most members refuse this node")
	r.self.lease.giveBack(r.cfg.Boottime())
	r.wake.notifier.Raise()
	r.soon(retryEvery)
}

// ask sends one renewal, if there is anybody to ask.
func (r *renewer) ask(now time.Time) {
	r.next = now.Add(untilNext(now, r.cfg.RenewEvery))
	if r.self.dead.Load() || r.self.stopping.Load() {
		return
	}
	node, view := r.target(), r.cfg.Log.View()
	if !r.policy.mayRenew(view) || node == "" || r.asking[node] >= asksMax || r.twins.pending() || r.cfg.MayJoin != nil && !r.cfg.MayJoin() {
		r.next = now.Add(retryEvery)
		return
	}
	r.last = now
	r.said, r.live = r.gonePeers(), view.core().live()
	r.asking[node]++
	r.send(renewed{node: node}, r.renewal(r.member(), view), func(ctx context.Context, kind byte, payload []byte) ([]byte, error) {
		return r.links.Request(ctx, node, kind, payload)
	})
}

// renewal encodes the request with which this boot asks to be committed as member.
func (r *renewer) renewal(member Member, view *View) []byte {
	recovery := r.self.recovery()
	return appendRenewal(nil, renewal{
		member: member, replaces: r.replaces, version: view.Version, gone: r.gonePeers(), recovering: recovery.recovering, coldMs: recovery.coldMs,
	})
}

// send sends a renewal in the background. The outcome is added to res, which then arrives on r.results.
func (r *renewer) send(res renewed, body []byte, request requestFunc) {
	res.ticket = r.self.lease.ask(r.cfg.Boottime())
	r.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, r.cfg.LeaseTTL)
		defer cancel()
		res.answer, res.err = r.exchange(ctx, body, request)
		select {
		case r.results <- res:
		case <-r.ctx.Done():
		}
	})
}

// exchange sends a renewal, and has the role confirm a grant.
func (r *renewer) exchange(ctx context.Context, renewal []byte, request requestFunc) (answer, error) {
	b, err := request(ctx, kindRenew, renewal)
	if err != nil {
		return answer{}, err
	}
	a, err := decodeAnswer(b)
	if err == nil && a.verdict == verdictGranted {
		err = r.policy.confirmGrant(ctx, a, request)
	}
	return a, err
}

// member is this boot as it should be committed.
func (r *renewer) member() Member {
	return Member{
		Node: r.me.Node, Boot: r.me.Boot, State: Alive, Attributes: r.cfg.Attributes,
		Cluster: r.cfg.ClusterAdvertise, Gossip: r.policy.gossipAddr(), Client: r.cfg.ClientAddr, Admin: r.cfg.AdminAddr,
	}
}

// untilNext is how long it takes until the clock is at a multiple of every, and every at most. Members whose clocks agree
// ask together, so that one proof of leadership serves them all.
func untilNext(now time.Time, every time.Duration) time.Duration {
	return now.Truncate(every).Add(every).Sub(now)
}

// target is whom to ask: the leader, as far as this node knows; else anybody, who may know more. "" when nobody is linked.
func (r *renewer) target() string {
	if r.cfg.Log.IsLeader() {
		return r.me.Node
	}
	named := slices.DeleteFunc([]string{r.hint, r.cfg.Log.Leader()}, func(node string) bool {
		return node == "" || node == r.me.Node || r.links.Session(node) == 0 || r.doubts(node)
	})
	if len(named) > 0 {
		return leastAsked(named, r.asking)
	}
	linked := r.linkedCore()
	if !r.policy.followsRaft() {
		linked = slices.DeleteFunc(linked, func(node string) bool { return r.asking[node] > 0 })
	}
	if len(linked) == 0 {
		return ""
	}
	r.turn++
	return linked[r.turn%len(linked)]
}

// doubts reports whether a gateway node should ask another core node instead of the presumed leader. Raft does not tell it about a
// new leader, and the source of its mirror may be the old one.
func (r *renewer) doubts(leader string) bool {
	return !r.policy.followsRaft() && (r.asking[leader] > 0 || leader == r.declined && leader != r.hint)
}

// leastAsked is the first of those with the fewest asks under way. A leader that stands still keeps its links for seconds and
// is named as long; who was not asked yet, or answers, comes before it.
func leastAsked(nodes []string, asking map[string]int) string {
	return slices.MinFunc(nodes, func(a, b string) int { return cmp.Compare(asking[a], asking[b]) })
}

// take acts on how an ask ended.
func (r *renewer) take(res renewed) {
	if r.declined = ""; res.err != nil || res.answer.verdict == verdictNotLeader {
		r.declined = res.node
	}
	if res.err != nil {
		r.log.Debug("lease renewal timed out", "peer", res.node, "reason", res.err)
		r.hint = ""
		r.soon(retryEvery)
		return
	}
	switch a := res.answer; a.verdict {
	case verdictGranted:
		r.indirect.lastDirect = max(1, res.ticket.at)
		r.granted(res)
	case verdictWait:
		r.soon(retryEvery)
	case verdictNotLeader:
		r.indirect.leader = cmp.Or(a.node, r.indirect.leader)
		if a.node != "" && a.node != r.me.Node && a.node != res.node && (r.policy.followsRaft() || r.asking[a.node] == 0) {
			r.hint = a.node
			r.links.Connect(a.node, a.addr)
			r.soon(retryEvery / 5)
			return
		}
		r.hint = ""
		r.soon(retryEvery)
	case verdictDead:
		r.self.markDead("the leader reports it")
	case verdictChallenge:
		switch at := r.self.admittedAt.Load(); {
		case at == 0 && a.boot != r.me.Boot:
			r.replaces = a.boot
			r.soon(0)
		case at != 0 && int64(res.ticket.at) > at:
			r.self.markDead("another process of this node has joined the cluster")
		default:
			r.soon(retryEvery)
		}
	}
}

func (r *renewer) granted(res renewed) {
	a := res.answer
	r.self.lastGrant.Store(&grant{res.node, recoveryState{a.recovering, a.coldMs}})
	r.indirect.leader = res.node
	r.self.admit(res.ticket.at)
	if r.urgent.on && res.ticket.at >= r.urgent.since {
		r.urgent.on = false
	}
	if r.self.lease.outage(r.cfg.Boottime()) {
		r.self.returned.Store(new(time.Now())) // before anybody sees the lease
	}
	if r.self.lease.grant(res.ticket, min(a.ttl, r.cfg.LeaseTTL)) {
		r.wake.notifier.Raise()
	}
}
