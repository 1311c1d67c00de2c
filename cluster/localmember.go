package cluster

import (
	"fmt"
	"sync/atomic"
	"time"
)

// localMember is the state of this boot's own membership. It is safe for concurrent use.
type localMember struct {
	*env
	lease lease

	id         atomic.Pointer[string]    // of the cluster; nil while unknown
	admittedAt atomic.Int64              // boottime since which this boot is known to be a member; 0 before
	returned   atomic.Pointer[time.Time] // see Cluster.Returned
	lastGrant  atomic.Pointer[grant]     // never nil
	seen       atomic.Bool               // the view has shown this boot as a member
	dead       atomic.Bool               // this boot is committed as dead, replaced or suspended
	stopping   atomic.Bool               // Stop has begun

	suspension    atomic.Pointer[string]   // why this boot is suspended; nil unless it is
	observedLease atomic.Bool              // the observer may believe that the lease is held
	cordoned      atomic.Pointer[[]string] // see Cluster.Cordon
}

// grant is what a leader said when it granted the lease.
type grant struct {
	leader string
	recoveryState
}

// recoveryState says whether this node takes part in the cluster's recovery from an outage. coldMs identifies the previous recovery.
type recoveryState struct {
	recovering bool
	coldMs     int64
}

func newLocalMember(e *env) *localMember {
	m := &localMember{env: e}
	m.lastGrant.Store(&grant{})
	if e.cfg.ClusterID != "" {
		m.id.Store(&e.cfg.ClusterID)
	}
	return m
}

// clusterID is "" until this node belongs to a cluster.
func (m *localMember) clusterID() string {
	if id := m.id.Load(); id != nil {
		return *id
	}
	return ""
}

// admitted reports whether this boot has become a member.
func (m *localMember) admitted() bool { return m.admittedAt.Load() != 0 }

// admit records the first time at which this boot was known to be a member.
func (m *localMember) admit(at time.Duration) { m.admittedAt.CompareAndSwap(0, max(1, int64(at))) }

func (m *localMember) leaseHeld() bool {
	until := m.lease.until.Load()
	return until != 0 && int64(m.cfg.Boottime()) < until
}

// endLease gives up the lease permanently.
func (m *localMember) endLease() {
	m.lease.end()
	m.wake.notifier.Raise()
}

// markDead records that this boot's membership is over.
func (m *localMember) markDead(reason string) {
	if m.stopping.Load() || m.dead.Swap(true) {
		return
	}
	m.log.Warn("this node was declared dead and rejoins with a new boot ID", "boot", m.me.Boot, "reason", reason)
	m.endLease()
}

// apply takes over what a view says about the cluster's ID and about this boot.
func (m *localMember) apply(view *View) {
	if view.ClusterID != "" && m.id.CompareAndSwap(nil, &view.ClusterID) {
		m.log.Info("this node belongs to a cluster", "cluster", view.ClusterID)
		m.links.ConfirmCluster(view.ClusterID)
	}
	switch committed, ok := view.Member(m.me.Node); {
	case !ok:
	case committed.Boot != m.me.Boot:
		// Until the view has shown this boot, it may be outdated, even if the leader has granted a lease.
		if m.seen.Load() {
			m.markDead("a newer process of this node has joined the cluster")
		}
	case committed.State == Dead:
		m.markDead("the cluster declared it dead")
	default:
		m.seen.Store(true)
		m.admit(m.cfg.Boottime())
	}
}

// recovery is what this node reports to leaders: that it has lived through an outage, or else what the latest leader said.
func (m *localMember) recovery() recoveryState {
	if m.lease.outage(m.cfg.Boottime()) {
		return recoveryState{recovering: true, coldMs: m.cfg.Log.View().ColdMs}
	}
	return m.lastGrant.Load().recoveryState
}

// leaseLossReason explains for the log why the lease has ended.
func (m *localMember) leaseLossReason() string {
	if reason := m.suspension.Load(); reason != nil {
		return "the node gave it up: " + *reason
	}
	if m.cfg.Stalled != nil {
		if lost, why := m.cfg.Stalled(m.cfg.LeaseTTL); lost >= m.cfg.LeaseTTL/4 {
			return fmt.Sprintf("this process got no CPU for %v: %s", lost.Round(10*time.Millisecond), why)
		}
	}
	return fmt.Sprintf("no leader renewed it for %v", m.cfg.LeaseTTL)
}

// placementView is the committed view together with the cordoned nodes.
func (m *localMember) placementView() *View {
	view, nodes := m.cfg.Log.View(), m.cordoned.Load()
	if nodes == nil || len(*nodes) == 0 {
		return view
	}
	with := *view
	with.cordoned = *nodes
	return &with
}
