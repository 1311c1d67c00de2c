package node

import (
	"context"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/transport/admin"
	"innkeeper/transport/admin/overview"
)

func (b *boot) newOverview() *overview.Service {
	s := overview.New(overview.Config{
		Cluster: clusterView{b}, Gateway: b.gatewayWithChannels(), Host: b.host, Rules: b.dispatcher, Taps: b.nodeRules(), Limits: b.limits, Meter: b.meter, Log: eventLog{b.store},
		Name: b.node.name(), Version: b.node.release(), Reasons: func() []string { return b.readiness().Reasons() }, Stale: b.stale, Stopping: b.stopping.Load, Short: func() []string { return b.node.opts.Resources.Stats().Short() }, Stalled: b.stalled,
		Security: b.node.security, Fetching: b.messages.Fetching,
	})
	b.cluster.HandleRequest(protocol.KindFigures, func(context.Context, cluster.Peer, []byte) ([]byte, error) { return s.Figures() })
	b.cluster.HandleRequest(protocol.KindAttachments, func(_ context.Context, _ cluster.Peer, question []byte) ([]byte, error) {
		return s.Attachments(question)
	})
	b.adminRelay = &admin.Relay{Self: b.node.ID(), Ask: func(ctx context.Context, node string, request []byte) ([]byte, error) {
		return b.cluster.Request(ctx, node, protocol.KindAdminRelay, request)
	}}
	b.cluster.HandleRequest(protocol.KindAdminRelay, func(ctx context.Context, _ cluster.Peer, request []byte) ([]byte, error) {
		return b.adminRelay.Answer(ctx, request)
	})
	return s
}

// AskFigures implements overview.Cluster.
func (v clusterView) AskFigures(ctx context.Context, node string) ([]byte, error) {
	return v.cluster.Request(ctx, node, protocol.KindFigures, nil)
}

// AskAttachments implements overview.Cluster.
func (v clusterView) AskAttachments(ctx context.Context, node string, question []byte) ([]byte, error) {
	return v.cluster.Request(ctx, node, protocol.KindAttachments, question)
}

// LeaseAges implements overview.Cluster.
func (v clusterView) LeaseAges() map[string]int64 {
	if !v.store.IsLeader() {
		return nil
	}
	ages := map[string]int64{}
	for _, x := range v.cluster.Status().Members {
		if x.LeaseAgeMs != nil {
			ages[x.Boot] = *x.LeaseAgeMs
		}
	}
	return ages
}

// Status implements overview.Cluster.
func (v clusterView) Status() overview.Status {
	status, log := v.status(), v.store.Stats()
	out := overview.Status{
		ClusterID: status.ClusterID, Leader: status.Leader, Term: status.Term, LeaseMs: status.LeaseMs, Partitions: placement(status.Table), Older: status.Older, Differ: status.Differ,
		FirstSeq: log.FirstEvent, LastSeq: log.LastEvent, Occupied: log.Occupied, Zones: append(status.Regions, status.Zones...),
	}
	voters := map[string]bool{}
	for _, v := range status.Servers {
		voters[v.Node] = v.Voter
	}
	for _, x := range status.Members {
		out.Members = append(out.Members, admin.Member{
			Node: x.Node, Boot: x.Boot, State: x.State, Link: x.Link, Client: x.Client, Admin: x.Admin, Owned: x.Owned, Voter: voters[x.Node], Version: x.Version,
			Region: x.Region, Zone: x.Zone,
		})
	}
	return out
}

// placement is the table in few bytes.
func placement(table []cluster.SlotStatus) admin.Placement {
	p := admin.Placement{Nodes: []string{}, Owners: []int{}, Followers: []int{}, Epochs: []uint64{}}
	index := map[string]int{"": -1}
	number := func(node string) int {
		i, ok := index[node]
		if !ok {
			i = len(p.Nodes)
			index[node], p.Nodes = i, append(p.Nodes, node)
		}
		return i
	}
	for _, s := range table {
		p.Owners = append(p.Owners, number(s.Owner))
		p.Followers = append(p.Followers, number(s.Follower))
		p.Epochs = append(p.Epochs, s.Epoch)
	}
	return p
}

var _ overview.Cluster = clusterView{}
