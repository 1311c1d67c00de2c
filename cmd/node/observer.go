package node

import (
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
	"innkeeper/cluster"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/attributes"
	"innkeeper/transport/gateway"
)

// observer passes on what the cluster room says. All calls come from one goroutine, in order.
type observer boot

func (o *observer) Members(live []cluster.Peer) {
	// The log is known from here on; no lease was given yet, so nothing was served under a wrong configuration.
	if err := (*boot)(o).checkCluster(); err != nil {
		o.refused = true
		(*boot)(o).fail(err)
	}
	if o.refused {
		return
	}
	ids, members := make([]frame.GatewayID, len(live)), make([]tables.Member, len(live))
	for i, p := range live {
		ids[i], members[i] = frame.GatewayID{Node: p.Node, Boot: p.Boot}, tables.Member{Node: p.Node, Boot: p.Boot}
	}
	o.host.SetRegions(attributes.Regions(o.members.View(), func(m cluster.Member) frame.GatewayID { return frame.GatewayID{Node: m.Node, Boot: m.Boot} }))
	o.host.SetMembers(ids)
	o.peers.Members(members)
}

func (o *observer) Layout(table ring.Table) {
	if o.refused {
		return
	}
	o.host.Layout(table)
	o.gateway.Layout(len(table.Slots))
}

func (o *observer) Acquire(part uint32, epoch uint64) {
	if !o.refused {
		o.host.Acquire(part, epoch)
	}
}

func (o *observer) Release(part uint32, epoch uint64) {
	if !o.refused {
		o.host.Release(part, epoch)
	}
}

func (o *observer) Routed(part uint32, r cluster.Route) {
	if !o.refused {
		o.gateway.Routed(part, gateway.Route{Node: r.Node, Epoch: r.Epoch, Session: r.Session})
	}
}

func (o *observer) Unrouted(part uint32) {
	if !o.refused {
		o.gateway.Unrouted(part)
	}
}

func (o *observer) Follow(part uint32, order []cluster.Link) {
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
	o.host.Follow(part, peers, local...)
}

func (o *observer) Parted(from cluster.Peer, session uint64) {
	if !o.refused {
		o.host.Parted(frame.GatewayID{Node: from.Node, Boot: from.Boot}, session)
	}
}

func (o *observer) Lease(held bool) {
	held = held && !o.refused
	if held {
		o.tables.Update()
		o.caughtUp.Store(true)
		if issued := o.node.certs.issued; issued != nil {
			issued.CaughtUp()
		}
	} else {
		o.alone.Store(new(time.Now()))
	}
	o.held.Store(held)
	(*boot)(o).trimMessages()
	o.watch.Set(held)
	o.gateway.Fence(held)
	nudge(o.leads)
}

// Prepared implements cluster.MoveObserver.
func (o *observer) Prepared(part uint32, epoch uint64, to string) bool {
	return o.host.Prepared(part, epoch, to)
}

// Opened implements cluster.MoveObserver.
func (o *observer) Opened(part uint32, epoch uint64) bool { return o.host.Opened(part, epoch) }

func (o *observer) DeclaredDead() { close(o.dead) }
