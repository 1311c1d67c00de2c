package node

import (
	"context"
	"time"

	"innkeeper/archive/stored"
	"innkeeper/transport/admin"
)

// inSyncNodes lists the nodes in the in-sync replica set of a partition.
func (b *boot) inSyncNodes(layout uint64, part uint32) (nodes []string) {
	record, _ := b.replicas.Record(layout, part)
	for _, replica := range record.InSync {
		nodes = append(nodes, replica.Node)
	}
	return nodes
}

func storeHealth(s *stored.Stats) admin.StoreHealth {
	return admin.StoreHealth{
		Corruptions: s.Corruptions, Damaged: s.Damaged, Unrepairable: s.Unrepairable, DeletionsPending: s.DeletionsPending, Reclaimable: s.Reclaimable,
		Scrubbed: s.Scrubbed, ScrubAge: s.ScrubAge, SurplusRemoved: s.SurplusRemoved, Queued: s.Health.Queued, Stalled: s.Health.Stalled,
	}
}

func (b *boot) deletions(ctx context.Context) (list []admin.Deletion) {
	for _, d := range b.messages.Deletions(ctx) {
		out := admin.Deletion{ID: d.ID, App: d.App, Channel: d.Name, ClientID: d.ClientID, Time: time.UnixMilli(d.UntilMs).UTC(), Erased: len(d.Pending) == 0}
		for _, p := range d.Pending {
			out.Pending = append(out.Pending, admin.PendingErasure(p))
		}
		list = append(list, out)
	}
	return list
}
