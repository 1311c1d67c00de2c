package node

import (
	"context"
	"net/http"
	"slices"

	"innkeeper/cluster"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/gatewaynode"
	"innkeeper/raftstore"
	"innkeeper/transport/errcode"
)

func (b *boot) isGateway() bool { return b.node.cfg.Node.IsGateway() }

// coreMembers are the members that are not gateway nodes, including dead ones.
func (b *boot) coreMembers() []raftstore.Member {
	return slices.DeleteFunc(slices.Clone(b.store.View().Members), func(m raftstore.Member) bool { return cluster.IsGateway(m.Node) })
}

// liveCore are the core members that are not dead.
func (b *boot) liveCore() []tables.Member {
	return slices.DeleteFunc(clusterView{b}.Members(), func(m tables.Member) bool { return cluster.IsGateway(m.Node) })
}

// otherCore are the IDs of liveCore without this node.
func (b *boot) otherCore() []string {
	return slices.DeleteFunc(clusterView{b}.Others(), cluster.IsGateway)
}

// shareLogRoutes has a gateway node forward the client requests that need the partition log, and a core node serve them.
func (b *boot) shareLogRoutes(routes http.Handler, fail func(http.ResponseWriter, *http.Request, *errcode.Error)) http.Handler {
	if b.isGateway() {
		b.cluster.ForwardListener().Close()
		return gatewaynode.Forward(b.cluster, routes, fail, b.log)
	}
	b.listen(b.cluster.ForwardListener(), gatewaynode.Forwarded(routes))
	return routes
}

// restrictAdmin limits the admin API of a gateway node to what concerns that node.
func (b *boot) restrictAdmin(all http.Handler) http.Handler {
	if !b.isGateway() {
		return all
	}
	return gatewaynode.Admin(all, func() (addresses []string) {
		for _, m := range b.coreMembers() {
			if at := Reachable(m.Admin, m.Cluster); at != "" && m.State == raftstore.Alive {
				addresses = append(addresses, at)
			}
		}
		return addresses
	})
}

// ServeMirror implements cluster.Mirror.
func (m *membership) ServeMirror(ctx context.Context, request []byte) ([]byte, error) {
	return m.store.ServeMirror(ctx, request)
}

// UpdateMirror implements cluster.Mirror.
func (m *membership) UpdateMirror(ctx context.Context, wait bool, ask func(context.Context, []byte) ([]byte, error)) error {
	return m.store.UpdateMirror(ctx, wait, ask)
}
