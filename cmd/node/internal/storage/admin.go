package storage

import (
	"context"
	"io"
	"net/http"
	"time"

	"innkeeper/archive/stored"
	"innkeeper/cluster/diskhealth"
	"innkeeper/transport/admin"
)

// Admin returns the operations of the admin API on stored messages.
func (s *Storage) Admin() *admin.Stored {
	return &admin.Stored{
		Node: s.env.NodeID, List: s.statsOfApp, Largest: s.largest, Backup: s.backup,
		Delete: s.Messages.Delete, Deletions: s.deletions, AcceptLoss: s.Messages.AcceptLoss,
	}
}

func (s *Storage) statsOfApp(id string) *admin.StoredStats {
	return s.StatsOf(func(app string) bool { return id == "" || app == id })
}

// StatsOf describes the stored messages, with the sums of some apps. It returns nil if the node has none.
func (s *Storage) StatsOf(wanted func(app string) bool) *admin.StoredStats {
	stats := s.Messages.StatsOf(wanted)
	if stats == nil {
		return nil
	}
	out := &admin.StoredStats{
		DiskBytes: stats.DiskBytes, Fetching: stats.Fetching, Fetched: stats.Fetched, Refuses: stats.Refuses,
		Unverified: stats.Unverified, Recovered: stats.Recovered, Health: storeHealth(stats),
		Copying: copying(s.host.Stats().Uncopied, len(s.view.OtherCoreNodes()), *s.env.Config.Channels.Replicas),
	}
	for _, sum := range stats.Sums {
		out.Sums = append(out.Sums, admin.StoredSum{
			App: sum.App, Namespace: sum.Group, Channels: sum.Channels, Publishes: sum.Count, Bytes: sum.Bytes, AppendOverhead: sum.Overhead,
		})
	}
	return out
}

// copying returns how many partitions are waiting for another replica. That is none if the cluster has too few nodes for channels.replicas.
func copying(uncopied, others, replicas int) int {
	if others < replicas {
		return 0
	}
	return uncopied
}

func storeHealth(s *stored.Stats) admin.StoreHealth {
	return admin.StoreHealth{
		Corruptions: s.Corruptions, Damaged: s.Damaged, Unrepairable: s.Unrepairable, DeletionsPending: s.DeletionsPending, Reclaimable: s.Reclaimable,
		Scrubbed: s.Scrubbed, ScrubAge: s.ScrubAge, SurplusRemoved: s.SurplusRemoved, Queued: s.Health.Queued, Stalled: s.Health.Stalled,
	}
}

func (s *Storage) largest(most int) (list []admin.StoredChannel, err error) {
	largest, err := s.Messages.Largest(most)
	for _, p := range largest {
		list = append(list, admin.StoredChannel{App: p.App, Channel: p.Name, Publishes: p.Count, Bytes: p.Bytes})
	}
	return list, err
}

func (s *Storage) backup(ctx context.Context) (func(io.Writer) error, error) {
	write, err := s.Messages.Backup(ctx)
	if err != nil {
		return nil, &admin.Refusal{Status: http.StatusConflict, Err: err}
	}
	return write, nil
}

func (s *Storage) deletions(ctx context.Context) (list []admin.Deletion) {
	for _, d := range s.Messages.Deletions(ctx) {
		out := admin.Deletion{ID: d.ID, App: d.App, Channel: d.Name, ClientID: d.ClientID, Time: time.UnixMilli(d.UntilMs).UTC(), Erased: len(d.Pending) == 0}
		for _, p := range d.Pending {
			out.Pending = append(out.Pending, admin.PendingErasure(p))
		}
		list = append(list, out)
	}
	return list
}

// DiskStats returns the metrics of the disks.
func (s *Storage) DiskStats() admin.DiskStats {
	status, counters, store := s.Disk.Status(), s.Disk.Stats(), s.Messages.Health()
	return admin.DiskStats{
		Conditions: diskhealth.ConditionNames(), Condition: status.Condition.String(), OutOfService: status.Reason != "",
		Impaired:  status.Impaired != "",
		Handovers: counters.Handovers, Writes: counters.Writes, WriteTime: counters.WriteTime, Free: store.Free, Size: store.Total,
	}
}
