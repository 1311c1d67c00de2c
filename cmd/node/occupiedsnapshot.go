package node

import (
	"context"

	"innkeeper/raftstore"
	"innkeeper/transport/dispatch/target"
)

// snapshotPage is how many channels occupiedSnapshot reads at once.
const snapshotPage = 10_000

// occupiedSnapshot implements dispatch.Config.Occupied. The read index makes it linearizable.
func (b *boot) occupiedSnapshot(ctx context.Context, app string) (target.Snapshot, error) {
	if err := b.store.ReadIndex(ctx); err != nil {
		return target.Snapshot{}, err
	}
	snapshot := target.Snapshot{Seq: b.store.View().LastSeq}
	for after := (&raftstore.Position{}); after != nil; {
		items, next, err := b.store.OccupiedPage(snapshot.Seq, app, "", *after, snapshotPage)
		if err != nil {
			return target.Snapshot{}, err
		}
		for _, item := range items {
			snapshot.Channels = append(snapshot.Channels, target.OccupiedChannel{Name: item.Name, Seq: item.Seq, TimeMs: item.SinceMs})
		}
		after = next
	}
	return snapshot, nil
}
