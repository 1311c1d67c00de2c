package node

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/attributes"
	"innkeeper/raftstore"
	"innkeeper/transport/ably/rest"
	"innkeeper/transport/control"
	"innkeeper/transport/control/provision"
	"innkeeper/transport/limits"
	"innkeeper/transport/meter"
	"innkeeper/transport/meter/history"
	"innkeeper/transport/meter/recorder"
	"innkeeper/transport/meter/usage"
)

func (b *boot) meterRetention() meter.Retention {
	kept, most := b.node.cfg.Meter, meter.DefaultRetention
	return meter.Retention{
		cmp.Or(kept.Minutes, most[meter.Minute]), cmp.Or(kept.Hours, most[meter.Hour]),
		cmp.Or(kept.Days, most[meter.Day]), cmp.Or(kept.Months, most[meter.Month]),
	}
}

func (b *boot) newMeter() *recorder.Recorder {
	c := history.Config{
		Log: partitionLog{b.store}, Cluster: usageCluster{clusterView{b}}, Retention: b.meterRetention(), Memory: b.node.cfg.Meter.MemoryBytes,
		Compacted: func() { b.meter.Forget() }, Clock: b.clock, Logger: b.log,
	}
	if dir := b.node.cfg.Node.DataDir; dir != "" {
		c.Dir = filepath.Join(dir, "usage")
	}
	past := history.New(c)
	r := recorder.New(recorder.Config{
		Log: partitionLog{b.store}, Cluster: clusterView{b}, Spread: b.spread, CatchUp: func() { b.tables.Update() }, Logger: b.log, Clock: b.clock,
		Host: func() recorder.Host { return b.host }, Gateway: func() recorder.Gateway { return b.gateway },
		Requests: func() map[string]rest.Requests { return b.requests() }, RefusedChannels: b.limits.RefusedChannels,
		Account:    b.limits.Gates.AccountID,
		Understood: func(what string) error { return b.store.Understood(what, raftstore.Level2) },
		Require:    func(ctx context.Context, what string) error { return b.store.Require(ctx, what, raftstore.Level2) },
		Retention:  c.Retention, History: past,
		Regions: func() map[string]string {
			regions := attributes.Regions(b.members.View(), func(m cluster.Member) string { return m.Boot })
			if len(regions) > 0 && b.store.Understood("usage by region", raftstore.Level3) != nil {
				return nil
			}
			return regions
		},
	})
	b.cluster.Handle(protocol.KindMeter, func(from cluster.Peer, report []byte) {
		r.OnReport(tables.Member{Node: from.Node, Boot: from.Boot}, report)
	})
	b.cluster.HandleRequest(protocol.KindUsageFiles, func(_ context.Context, _ cluster.Peer, request []byte) ([]byte, error) {
		return past.Files().Answer(request)
	})
	return r
}

// usageCluster implements history.Cluster.
type usageCluster struct{ clusterView }

func (c usageCluster) Others() []string { return c.otherCore() }

func (c usageCluster) Voters() (n int) {
	for _, server := range c.store.Servers() {
		if server.Voter {
			n++
		}
	}
	return n
}

func (c usageCluster) Ask(ctx context.Context, node string, request []byte) ([]byte, error) {
	return c.cluster.Request(ctx, node, protocol.KindUsageFiles, request)
}

func (c usageCluster) RequireBlocks(ctx context.Context) error {
	return c.store.Require(ctx, "past usage on disk", raftstore.Level3)
}

func (b *boot) newUsage(apps *provision.Service) *usage.Service {
	return &usage.Service{
		Archive: b.meter.Archive, Retention: b.meterRetention(), Apps: apps.UsageApps, Clock: b.clock,
		Stored: func(ctx context.Context) (map[string]int64, bool) {
			return b.adminRelay.StoredBytes(ctx, b.otherCore())
		},
		Plan: func(scope, id string) string {
			entry, _, _ := b.limits.Entry(limits.Scope(scope + "/" + id)) // the limits API reports an unreadable entry
			return entry.Plan
		},
	}
}

// requireForRequest raises the feature level for a request to the control API, which is refused while an older node is a member.
func (b *boot) requireForRequest(ctx context.Context, what string) error {
	err := b.store.Require(ctx, what, raftstore.Level3)
	if _, older := errors.AsType[*raftstore.OlderError](err); older {
		return control.Conflict("%v", err)
	}
	return err
}

// backupValue puts the content of usage files into a backup, in place of the references to them.
func (b *boot) backupValue(table string, row raftstore.Row) ([]byte, error) {
	if table != meter.TableBlocks {
		return row.Value, nil
	}
	return b.meter.BlockContent(meter.Stored{Key: row.Key, Value: row.Value})
}
