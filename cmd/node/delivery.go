package node

import (
	"context"
	"errors"
	"slices"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/inspect"
	"innkeeper/transport/hook"
)

func (b *boot) newInspector() *inspect.Service {
	s := inspect.New(inspect.Config{
		Dispatcher: b.dispatcher, NodeRules: b.nodeRules(), Node: b.node.disk.NodeID(), Others: clusterView{b}.Others, Leader: b.store.Leader,
		Ask: func(ctx context.Context, node string, request []byte) ([]byte, error) {
			return b.cluster.Request(ctx, node, protocol.KindDelivery, request)
		},
	})
	b.cluster.HandleRequest(protocol.KindDelivery, func(ctx context.Context, _ cluster.Peer, request []byte) ([]byte, error) {
		return s.Answer(ctx, request)
	})
	return s
}

// nodeRules are the rules that every node serves: message, presence and occupancy rules, and before-publish hooks.
type nodeRules struct {
	taps  *dispatch.Taps
	hooks *hook.Set
}

func (b *boot) nodeRules() nodeRules { return nodeRules{b.taps, b.hooks} }

func (n nodeRules) Set(rules []dispatch.Rule) error {
	hooks := slices.DeleteFunc(slices.Clone(rules), func(r dispatch.Rule) bool { return dispatch.IsTap(r.Source) })
	taps := slices.DeleteFunc(slices.Clone(rules), func(r dispatch.Rule) bool { return !dispatch.IsTap(r.Source) })
	return errors.Join(n.hooks.Replace(hooks), n.taps.Set(taps))
}

func (n nodeRules) Status() []dispatch.RuleStatus {
	return append(n.taps.Status(), n.hooks.Status()...)
}

func (n nodeRules) Retry(app, id string) bool {
	return n.taps.Retry(app, id) || n.hooks.Probe(app, id) != nil
}

func (n nodeRules) Probe(app, id string) *dispatch.Probe {
	if p := n.taps.Probe(app, id); p != nil {
		return p
	}
	return n.hooks.Probe(app, id)
}

// parkingFeature names parked events in errors about older nodes.
const parkingFeature = "parked events"

// CanPark implements dispatch.ParkedStore.
func (l partitionLog) CanPark() bool { return l.Understood(parkingFeature, raftstore.Level3) == nil }

// RequireParking implements dispatch.ParkedStore.
func (l partitionLog) RequireParking(ctx context.Context) error {
	return l.Require(ctx, parkingFeature, raftstore.Level3)
}
