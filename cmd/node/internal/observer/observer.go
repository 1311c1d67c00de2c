// Package observer passes the cluster's decisions about members, partitions and the lease to the components of a boot.
package observer

import (
	"context"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/channel/replication"
	"innkeeper/cluster"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/attributes"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/storage"
	"innkeeper/transport/admin/overview"
	"innkeeper/transport/gateway"
)

// Targets are the components that the cluster's callbacks reach.
type Targets struct {
	View     *clusterview.View
	Host     *host.Host
	Gateway  *gateway.Gateway
	Storage  *storage.Storage
	Overview *overview.Service
}

// Observer implements cluster.FollowObserver and cluster.MoveObserver, whose methods the cluster calls from one goroutine. The cluster is
// created first, so Bind, OnMembers and OnLease must be called before it starts.
type Observer struct {
	fail      func(error)
	dead      chan struct{}
	to        Targets
	onMembers []func(live []tables.Member)
	onLease   []func()

	live    []cluster.Peer // of the latest call of Members
	refused bool           // the configuration contradicts the cluster, so this boot does nothing more
}

// New returns an Observer. It calls fail if the configuration contradicts the cluster.
func New(fail func(error)) *Observer { return &Observer{fail: fail, dead: make(chan struct{})} }

// Bind completes the Observer.
func (o *Observer) Bind(to Targets) { o.to = to }

// OnMembers registers a function that receives the live members after each change. It must not block.
func (o *Observer) OnMembers(changed func(live []tables.Member)) {
	o.onMembers = append(o.onMembers, changed)
}

// OnLease registers a function that is called whenever the boot acquires a lease, before clients are admitted.
func (o *Observer) OnLease(acquired func()) { o.onLease = append(o.onLease, acquired) }

// Dead is closed when the cluster has declared this boot dead.
func (o *Observer) Dead() <-chan struct{} { return o.dead }

// InSync implements cluster.Config.InSync.
func (o *Observer) InSync(part uint32) []string {
	return o.to.Storage.Replicas.Holders(part, o.to.View.Members())
}

// Needed implements cluster.Config.Needed.
func (o *Observer) Needed(ctx context.Context) error { return o.to.Overview.Whole(ctx) }

// MayJoin implements cluster.Config.MayJoin.
func (o *Observer) MayJoin() bool {
	return o.to.View.Store.Levels().MayJoin() && o.to.View.Clock.Settled() && o.to.Storage.Disk.MayJoin()
}

func (o *Observer) Members(live []cluster.Peer) {
	// This is the first call with a known partition log. No lease was granted yet, so nothing was served under a wrong configuration.
	if err := o.to.View.CheckCluster(); err != nil {
		o.refused = true
		o.fail(err)
	}
	if o.refused {
		return
	}
	ids, members := make([]frame.GatewayID, len(live)), make([]tables.Member, len(live))
	for i, p := range live {
		ids[i], members[i] = frame.GatewayID{Node: p.Node, Boot: p.Boot}, tables.Member{Node: p.Node, Boot: p.Boot}
	}
	o.to.Host.SetRegions(attributes.Regions(o.to.View.Membership.View(), func(m cluster.Member) frame.GatewayID { return frame.GatewayID{Node: m.Node, Boot: m.Boot} }))
	if o.anyCrashed(live) {
		o.to.Host.NoteCrash()
	}
	o.live = live
	o.to.Host.SetMembers(ids)
	for _, changed := range o.onMembers {
		changed(members)
	}
}

// anyCrashed reports whether a member has just ended without draining. Changes from before this boot has joined may be old.
func (o *Observer) anyCrashed(live []cluster.Peer) bool {
	self, view := o.to.View.Self(), o.to.View.Membership.View()
	return slices.Contains(o.live, cluster.Peer{Node: self.Node, Boot: self.Boot}) && slices.ContainsFunc(o.live, func(p cluster.Peer) bool {
		if slices.Contains(live, p) {
			return false
		}
		m, known := view.Member(p.Node)
		return !known || !m.Left()
	})
}

func (o *Observer) Lease(held bool) {
	view := o.to.View
	held = held && !o.refused
	if held {
		view.Tables.Update()
	}
	view.Lease.Set(held)
	if held {
		for _, acquired := range o.onLease {
			acquired()
		}
	}
	o.to.Gateway.Fence(held)
	view.LeaseChanged()
}

func (o *Observer) Layout(table ring.Table) {
	if o.refused {
		return
	}
	o.to.Host.Layout(table)
	o.to.Gateway.Layout(len(table.Slots))
}

func (o *Observer) Acquire(part uint32, epoch uint64) {
	if !o.refused {
		o.to.Host.Acquire(part, epoch)
	}
}

func (o *Observer) Release(part uint32, epoch uint64) {
	if !o.refused {
		o.to.Host.Release(part, epoch)
	}
}

func (o *Observer) Routed(part uint32, r cluster.Route) {
	if !o.refused {
		o.to.Gateway.Routed(part, gateway.Route{Node: r.Node, Epoch: r.Epoch, Session: r.Session})
	}
}

func (o *Observer) Unrouted(part uint32) {
	if !o.refused {
		o.to.Gateway.Unrouted(part)
	}
}

func (o *Observer) Follow(part uint32, order []cluster.Link) {
	if o.refused {
		return
	}
	peers := make([]replication.Peer, len(order))
	var local []string
	for i, l := range order {
		if l.SameDomain {
			local = append(local, l.Node)
		}
		peers[i] = replication.Peer{GatewayID: frame.GatewayID{Node: l.Node, Boot: l.Boot}, Session: l.Session}
	}
	o.to.Host.Follow(part, peers, local...)
}

func (o *Observer) Parted(from cluster.Peer, session uint64) {
	if !o.refused {
		o.to.Host.Parted(frame.GatewayID{Node: from.Node, Boot: from.Boot}, session)
	}
}

// Prepared implements cluster.MoveObserver.
func (o *Observer) Prepared(part uint32, epoch uint64, to string) bool {
	return o.to.Host.Prepared(part, epoch, to)
}

// Opened implements cluster.MoveObserver.
func (o *Observer) Opened(part uint32, epoch uint64) bool { return o.to.Host.Opened(part, epoch) }

func (o *Observer) DeclaredDead() { close(o.dead) }

var (
	_ cluster.FollowObserver = (*Observer)(nil)
	_ cluster.MoveObserver   = (*Observer)(nil)
)
