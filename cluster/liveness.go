package cluster

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// catchUp is how long a new boot may take to catch up with the log before its predecessor is declared dead. Until then, it can
	// take over the predecessor's partitions in place.
	catchUp = time.Second
	// joinFresh is how long a node counts as present after its latest request.
	joinFresh = 3 * time.Second
)

// livenessTracker is the leader's failure detector. From the members' renewals, it derives which boots are dead and which may join.
// Only ages may be called outside the leaderLoop. Times are of the boottime clock.
type livenessTracker struct {
	*env
	since    time.Duration // silence counts from here
	advanced time.Duration // the latest call of advance
	rosters  rosters       // kept across terms
	reports  map[string]report
	joiners  map[string]*joiner
	spared   map[Peer]time.Duration // until when; see spareLastCopies

	mu        sync.Mutex             // held to write renewedAt, and to read it outside the loop
	renewedAt map[Peer]time.Duration // the latest renewal of each boot
}

// joiner is a boot that asks to become a member, or a member whose addresses or attributes have changed.
type joiner struct {
	member      Member
	replaces    string        // the committed boot of its node
	first, last time.Duration // of its requests
	target      uint64        // the version of the view that it must have applied
	version     uint64        // that it has applied
}

// reset forgets what the members have told this leader.
func (t *livenessTracker) reset() {
	t.reports, t.joiners, t.spared = map[string]report{}, map[string]*joiner{}, map[Peer]time.Duration{}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.renewedAt = map[Peer]time.Duration{}
}

// advance is called at each step. If this process has not been running, it cannot tell who was silent, so silence counts from now.
func (t *livenessTracker) advance(view *View, now time.Duration) {
	if now-t.advanced > t.cfg.LeaseMargin {
		t.since = now
	}
	t.advanced = now
	t.rosters.look(view.core(), now)
}

// recordRenewal records a renewal by the committed member m.
func (t *livenessTracker) recordRenewal(r memberRequest, m Member) {
	t.markRenewed(r.from, r.arrived)
	t.reports[m.Node] = report{boot: m.Boot, gone: r.renewal.gone, at: r.arrived, version: r.renewal.version}
	delete(t.joiners, m.Node)
	if m.State = Alive; r.renewal.member != m {
		t.joiners[m.Node] = &joiner{member: r.renewal.member, last: r.arrived}
	}
}

// recordJoin records a renewal by a boot that is not a member of the view with the given version.
func (t *livenessTracker) recordJoin(r memberRequest, version uint64) {
	j := t.joiners[r.from.Node]
	if j == nil || j.member.Boot != r.from.Boot || j.replaces != r.renewal.replaces {
		j = &joiner{replaces: r.renewal.replaces, first: r.arrived, target: version}
		t.joiners[r.from.Node] = j
	}
	j.member, j.last, j.version = r.renewal.member, r.arrived, r.renewal.version
}

func (t *livenessTracker) markRenewed(p Peer, at time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.renewedAt[p] = max(t.renewedAt[p], at)
}

// forget drops the records of nodes that are no longer members.
func (t *livenessTracker) forget(nodes []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range nodes {
		delete(t.reports, node)
		maps.DeleteFunc(t.renewedAt, func(p Peer, _ time.Duration) bool { return p.Node == node })
	}
}

// ages returns the time since each boot's latest renewal. It is empty unless this node leads.
func (t *livenessTracker) ages() map[Peer]time.Duration {
	t.mu.Lock()
	ages := maps.Clone(t.renewedAt)
	t.mu.Unlock()
	now := t.cfg.Boottime()
	for p, at := range ages {
		ages[p] = now - at
	}
	return ages
}

// silence is for how long a boot has not renewed its lease, as far as this leader can tell.
func (t *livenessTracker) silence(p Peer, now time.Duration) time.Duration {
	return now - max(t.renewedAt[p], t.since)
}

// deaths returns the other live members that are certainly gone, with the reason.
func (t *livenessTracker) deaths(view *View, now time.Duration) map[Peer]string {
	t.reports[t.me.Node] = report{boot: t.me.Boot, gone: t.gonePeers(), at: now}
	causes, core, expiry := map[Peer]string{}, view.core(), t.cfg.LeaseTTL+t.cfg.LeaseMargin
	for _, p := range view.live() {
		switch {
		case p == t.me:
		case t.overtaken(p, now):
			causes[p] = "the node has restarted"
		case t.cfg.TrustRefused && refused(refusers(core, t.reports, p, now), t.me.Node, p, t.rosters.known(p, t.reports[p.Node], now, expiry)):
			causes[p] = "its connections closed and its address refuses new ones"
		case t.silence(p, now) >= expiry:
			causes[p] = causeExpired
		}
	}
	return causes
}

// refused reports whether the leader and a majority of the others consider p gone, according to each of the rosters.
func refused(refusers []string, leader string, p Peer, rosters iter.Seq[[]string]) bool {
	if !slices.Contains(refusers, leader) {
		return false
	}
	for nodes := range rosters {
		say, of := 0, 0
		for _, n := range nodes {
			if n != p.Node {
				of++
				if slices.Contains(refusers, n) {
					say++
				}
			}
		}
		if say < majority(of) {
			return false
		}
	}
	return true
}

// overtaken reports whether a newer boot of p's node has answered the challenge, but has not caught up in time to replace p.
func (t *livenessTracker) overtaken(p Peer, now time.Duration) bool {
	j := t.joiners[p.Node]
	return j != nil && j.replaces == p.Boot && j.member.Boot != p.Boot && now-j.first >= catchUp && !t.caughtUp(j)
}

// caughtUp reports whether a joiner has applied the view and, unless it is a gateway node, is a Raft server at its current address.
func (t *livenessTracker) caughtUp(j *joiner) bool {
	return j.version >= j.target && (IsGateway(j.member.Node) ||
		slices.ContainsFunc(t.cfg.Log.Servers(), func(s Server) bool { return s.ID == j.member.Node && s.Addr == j.member.Cluster }))
}

// arrivals returns the boots that can become members now, and the members that have changed, by node.
func (t *livenessTracker) arrivals(view *View, now time.Duration) (joined, moved map[string]Member) {
	joined, moved = map[string]Member{}, map[string]Member{}
	for node, j := range t.joiners {
		switch m, known := view.Member(node); {
		case now-j.last > joinFresh, !known && j.replaces != "": // the member that it would replace has been removed
			delete(t.joiners, node)
		case known && m.Boot == j.member.Boot:
			moved[node] = j.member
		case t.caughtUp(j):
			joined[node] = j.member
		}
	}
	limitGateways(joined)
	return joined, moved
}
