// Package clusterview opens a boot's cluster membership, cluster time and partition log, which depend on each other, and presents them to
// the other components.
package clusterview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/logadapter"
	"innkeeper/raftstore"
)

// Config holds the settings of the parts. Open sets the fields with which they refer to each other.
type Config struct {
	Cluster cluster.Config
	Log     raftstore.Config
	// PermissionTables are the tables behind cluster.Config.Permissions.
	PermissionTables []string
	// AdjustLog may change the complete configuration of the partition log. It may be nil.
	AdjustLog func(*raftstore.Config)
	// ClockSkew injects clock faults. It may be nil.
	ClockSkew func() time.Duration
}

// Open creates the cluster without starting it, and opens the partition log. The caller stops View.Cluster and then closes View.Store.
func Open(env *component.Env, cfg Config) (*View, error) {
	v := &View{env: env, Membership: logadapter.NewMembership(env.BootID), Lease: newLease(), leaseChanged: wakeup.New()}
	cfg.Cluster.Log, cfg.Cluster.Mirror = v.Membership, v.Membership
	cfg.Cluster.Permissions = permissions{v, cfg.PermissionTables}
	var err error
	if v.Cluster, err = cluster.New(cfg.Cluster); err != nil {
		return nil, err
	}
	v.Clock = clock.New(clock.Config{
		Node: env.NodeID, Electors: v.clockElectors, Peers: v.Cluster.Linked, Ask: v.askClock,
		Boottime: v.Cluster.Boottime, Skew: cfg.ClockSkew, Logger: env.Logger,
	})
	if err := v.openLog(cfg); err != nil {
		v.Cluster.Stop(false)
		if v.Store != nil {
			v.Store.Close()
		}
		return nil, err
	}
	v.Log = logadapter.Tables{Store: v.Store}
	v.Tables = tables.NewFollower(tables.FollowerConfig{Tables: v.Log, Peers: v, Logger: env.Logger})

	v.Serve(protocol.KindForward, v.Store.HandleForward)
	v.Serve(protocol.KindClock, func(context.Context, []byte) ([]byte, error) { return v.Clock.Answer(), nil })
	v.Serve(protocol.KindTable, func(ctx context.Context, request []byte) ([]byte, error) { return nil, v.Tables.Answer(ctx, request) })
	return v, nil
}

// foundingLevel returns the level that a new cluster may start at. It considers every node that has taken part in the bootstrap,
// including those that get no vote at first, and the nodes that are about to join.
func (v *View) foundingLevel() raftstore.Level {
	level := cmp.Or(v.env.Config.Cluster.FeatureLevel, protocol.LevelNewest)
	for _, node := range v.Cluster.Linked() {
		level = min(level, cmp.Or(v.Cluster.PeerLevel(node), level))
	}
	return max(raftstore.Level(level), raftstore.LevelOldest)
}

func (v *View) openLog(cfg Config) (err error) {
	log := cfg.Log
	log.Listener, log.DialNode, log.Forward, log.Clock = v.Cluster.RaftListener(), v.Cluster.DialRaft, forwarder{v.Cluster}, v.Clock
	log.Linked = func(node string) raftstore.Level { return raftstore.Level(v.Cluster.PeerLevel(node)) }
	log.FoundingLevel, log.Peers = v.foundingLevel, v.Cluster.Linked
	if cfg.AdjustLog != nil {
		cfg.AdjustLog(&log)
	}
	v.Store, err = raftstore.Open(raftstore.WithTurns(log, v.env.Turns))
	if errors.Is(err, raftstore.ErrWrongCluster) {
		return fmt.Errorf("cluster.id: %w; use the data directory of the right cluster, or correct cluster.id", err)
	}
	if err != nil {
		return err
	}
	v.Membership.Bind(v.Store, v.Clock)

	c := v.env.Config
	if c.Cluster.ID == "" || v.Store.Membership().HasState() {
		return nil
	}
	if err := CheckNewDirectory(c); err != nil {
		return err
	}
	v.env.Logger.Warn("the data directory is new and cluster.id is set: waiting to join that cluster instead of bootstrapping one", "cluster", c.Cluster.ID, "join", c.Node.Join)
	return nil
}

// permissions implements cluster.Permissions.
type permissions struct {
	view   *View
	tables []string
}

func (p permissions) Version() uint64 { return p.view.Store.Tables().CombinedVersion(p.tables) }

// Wait also withholds the lease from a node that has joined in order to receive the log, until the log has recorded the oldest level.
func (p permissions) Wait(ctx context.Context, version uint64) error {
	if err := p.view.Store.Levels().WaitOldestRecorded(ctx); err != nil {
		return err
	}
	return p.view.Store.Tables().WaitCombined(ctx, p.tables, version)
}

// forwarder implements raftstore.Forwarder.
type forwarder struct{ cluster *cluster.Cluster }

func (f forwarder) Forward(ctx context.Context, leader string, proposals []byte) ([]byte, error) {
	return f.cluster.Request(ctx, leader, protocol.KindForward, proposals)
}

// clockElectors returns the nodes whose clocks count: all Raft voters, all live members and all linked nodes. The linked nodes
// and this one are included because a log that is being replayed may list only the founder.
func (v *View) clockElectors() []string {
	nodes := append(v.Voters(), v.LiveCoreNodes()...)
	if len(nodes) == 0 {
		return nil
	}
	nodes = append(append(nodes, v.env.NodeID), v.Cluster.Linked()...)
	slices.Sort(nodes)
	return slices.DeleteFunc(slices.Compact(nodes), cluster.IsGateway)
}

func (v *View) askClock(ctx context.Context, node string) ([]byte, error) {
	return v.Cluster.Request(ctx, node, protocol.KindClock, nil)
}

// CheckNewDirectory returns an error if a node with a new data directory would bootstrap a cluster, although cluster.id names an existing one.
func CheckNewDirectory(cfg *config.Config) error {
	if cfg.Cluster.ID == "" || cfg.Node.BootstrapExpect != 1 {
		return nil
	}
	return fmt.Errorf("cluster.id: the configuration says %q, but the data directory %s is new and would bootstrap another cluster; restore that cluster's directory, list one of its nodes in node.join, or remove cluster.id to start a new cluster",
		cfg.Cluster.ID, cfg.Node.DataDir)
}

// CheckClusterID returns an error if the ID in the data directory contradicts cluster.id.
func CheckClusterID(cfg *config.Config, id string) error {
	if id == "" || cfg.Cluster.ID == "" || id == cfg.Cluster.ID {
		return nil
	}
	return fmt.Errorf("cluster.id: the configuration says %q, but the data directory %s belongs to cluster %q; use the directory of the right cluster, or correct cluster.id",
		cfg.Cluster.ID, cfg.Node.DataDir, id)
}

// CheckCluster returns an error if the partition log contradicts the configuration, or describes a cluster that this version cannot serve.
func (v *View) CheckCluster() error {
	log := v.Store.View()
	if err := CheckClusterID(v.env.Config, log.ClusterID); err != nil {
		return err
	}
	if n := len(log.Table.Slots); n > 0 {
		if err := ring.CheckPartitions(n); err != nil {
			return fmt.Errorf("the cluster in %s was founded with a number of partitions that this version does not serve: %w", v.env.Config.Node.DataDir, err)
		}
	}
	return nil
}

// EventRetentionBytes returns how much memory may hold state events that a target has not accepted. Connected clients keep producing them,
// so admission cannot limit them. The result is at most a quarter of the process's memory limit.
func EventRetentionBytes(env *component.Env) int {
	configured, quarter := env.Config.StateEvents.RetentionMaxBytes, int(env.Resources.Stats().MemoryLimit/4)
	if quarter == 0 || configured <= quarter {
		return configured
	}
	env.Logger.Info("state_events.retention_max_bytes is lowered to a quarter of the memory limit of this process", "bytes", quarter)
	return quarter
}
