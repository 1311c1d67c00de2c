package accounting

import (
	"context"

	"innkeeper/cluster"
	"innkeeper/cluster/diskhealth"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/raftstore"
	"innkeeper/transport/limits/budget"
)

func (a *Accounting) newBudget(env *component.Env, appsRevision func() uint64) {
	view := a.view
	a.Budget = budget.New(budget.Config{
		Boot: env.BootID, Replicas: *env.Config.Channels.Replicas, Guard: env.Resources, Limiters: a.Limits.Limiters, Logger: env.Logger,
		Clients:      func() int64 { return a.sources.Gateway.Admitted() },
		ClientMemory: func() map[string]int64 { return a.sources.Gateway.ClientMemory() },
		Apps:         func(yield func(string) bool) { a.sources.Gateway.Config().Auth.Apps()(yield) },
		AppsRevision: appsRevision,
		Deliveries:   func() map[string]int64 { return a.sources.Deliveries() },
		Members: func() (members []budget.Member) {
			for _, m := range view.Store.View().Members {
				if m.State != raftstore.Dead {
					members = append(members, budget.Member{Node: m.Node, Boot: m.Boot, Gateway: cluster.IsGateway(m.Node), Leaving: m.State == raftstore.Leaving})
				}
			}
			return members
		},
		Send: func(node string, report []byte) bool {
			return view.Cluster.PeerLevel(node) != 0 && view.Cluster.Send(node, 0, protocol.KindMemory, report)
		},
	})
	view.Cluster.Handle(protocol.KindMemory, func(from cluster.Peer, report []byte) { a.Budget.OnReport(from.Boot, report) })
}

// RunBudget runs the memory budget until ctx ends.
func (a *Accounting) RunBudget(ctx context.Context) {
	if cluster.IsGateway(a.view.Self().Node) {
		a.Budget.Run(ctx, nil)
	} else {
		a.Budget.Run(ctx, a.sources.Host)
	}
}

// MemoryImpairment asks for a handover while this node is too small for an equal share of the channels.
func (a *Accounting) MemoryImpairment() diskhealth.Impairment {
	if !a.Budget.Handover() {
		return diskhealth.Impairment{}
	}
	return diskhealth.Impairment{Problem: "has too little memory for an equal share of the channels", Handover: true, Required: true}
}
