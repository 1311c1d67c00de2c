package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/ring"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// Membership changes the Raft configuration, the members of the cluster and the placement of partitions.
type Membership struct {
	store        *Store
	transferring chan struct{} // cap 1; full during a leadership transfer
}

// HasState reports whether this node has a log: it was bootstrapped, or a leader added it.
func (m *Membership) HasState() bool {
	has, err := raft.HasExistingState(m.store.disk, m.store.disk, m.store.disk)
	return has || err != nil
}

// Bootstrap founds a cluster whose voters are servers, this node among them. One node of a new cluster does it; the
// first leader then commits clusterID and an empty table of that many partitions. ErrHasState if there is a log.
func (m *Membership) Bootstrap(clusterID string, partitions int, servers []Server) error {
	init := fsm.EncodeInit(clusterID, partitions)
	if err := fsm.CheckCommand(init); err != nil {
		return fmt.Errorf("bootstrap: %w: %w", ErrInvalid, err)
	}
	if m.HasState() {
		return fmt.Errorf("bootstrap: %w", ErrHasState)
	}
	var configuration raft.Configuration
	for _, server := range servers {
		configuration.Servers = append(configuration.Servers, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(server.ID), Address: raft.ServerAddress(server.Addr),
		})
	}
	m.store.disk.Set(keyPending, init) // first: once raft has state, nobody may bootstrap again
	err := m.store.await(m.store.ctx, func() error { return m.store.raft.BootstrapCluster(configuration).Error() })
	if errors.Is(err, raft.ErrCantBootstrap) {
		err = ErrHasState
	}
	if err != nil {
		m.store.disk.Set(keyPending, nil)
		return fmt.Errorf("bootstrap: %w", err)
	}
	if err := m.store.failure(); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	if m.store.config.Standalone {
		m.store.node.CampaignIfAlone()
	}
	m.store.spawnLoop(func() { m.found(init) })
	return nil
}

// Servers lists the raft servers as this node knows them, in the order of the log.
func (m *Membership) Servers() []ServerInfo {
	if m.store.mirror != nil {
		return m.store.mirror.current.Load().Servers
	}
	f := m.store.raft.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return disk.ServerInfos(f.Configuration())
}

// addrOf is where the log has a node, "" if it is not a server.
func (m *Membership) addrOf(node string) string {
	if !m.store.started.Load() {
		return ""
	}
	for _, server := range m.Servers() {
		if server.ID == node {
			return server.Addr
		}
	}
	return ""
}

// AddNonvoter makes a node receive the log, or changes its address. Leader only.
func (m *Membership) AddNonvoter(ctx context.Context, id, addr string) error {
	return m.store.op("add non-voter", m.store.awaitWrite(ctx, func() error {
		return m.store.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, m.store.config.ApplyTimeout).Error()
	}))
}

// Promote gives a node a vote, or changes its address. Leader only.
func (m *Membership) Promote(ctx context.Context, id, addr string) error {
	return m.store.op("promote", m.store.awaitWrite(ctx, func() error {
		return m.store.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, m.store.config.ApplyTimeout).Error()
	}))
}

// Demote takes a node's vote; it still receives the log. Leader only.
func (m *Membership) Demote(ctx context.Context, id string) error {
	return m.store.op("demote", m.store.awaitWrite(ctx, func() error {
		return m.store.raft.DemoteVoter(raft.ServerID(id), 0, m.store.config.ApplyTimeout).Error()
	}))
}

// Remove takes a node out of the log; addr is not looked at. Leader only.
func (m *Membership) Remove(ctx context.Context, id, addr string) error {
	return m.store.op("remove", m.store.awaitWrite(ctx, func() error {
		return m.store.raft.RemoveServer(raft.ServerID(id), 0, m.store.config.ApplyTimeout).Error()
	}))
}

// Commit changes members and table at once. Leader only. ErrConflict when they changed since c.IfVersion;
// ErrUnknownOutcome when it may be committed yet (look at View and plan again).
func (m *Membership) Commit(ctx context.Context, c MembershipChange) error {
	_, err := m.store.apply(ctx, fsm.EncodeMembership(c))
	return m.store.op("commit", err)
}

// Repartition changes the number of partitions. Leader only. ErrConflict when members or table changed since c.IfVersion,
// ErrInvalid for a number that ring.CheckPartitions refuses or that the cluster has already; ErrUnknownOutcome when it may
// be committed yet (look at View).
//
// The channels that are occupied are found in the partitions of the new layout from then on; events, cursors and tables
// are not touched. Every epoch of the new layout is above every epoch of the old one, so what was said under the old
// one, proposals that are under way among them, is refused as late.
func (m *Membership) Repartition(ctx context.Context, c Repartition) error {
	if err := ring.CheckPartitions(len(c.Slots)); err != nil {
		return m.store.op("repartition", fmt.Errorf("%w: %w", ErrInvalid, err))
	}
	_, err := m.store.apply(ctx, fsm.EncodeRepartition(c))
	return m.store.op("repartition", err)
}

// otherVoters lists the voters except this node.
func (m *Membership) otherVoters() (voters []string, known bool) {
	if !m.store.started.Load() {
		return nil, false
	}
	for _, server := range m.Servers() {
		if server.Voter && server.ID != m.store.config.NodeID {
			voters = append(voters, server.ID)
		}
	}
	return voters, true
}

// dispensable reports whether the other voters are a quorum.
func (m *Membership) dispensable() bool {
	return m.store.started.Load() && disk.QuorumWithout(m.Servers(), m.store.config.NodeID)
}

// foundEvery is how often a bootstrapped node tries to get its init command committed.
const foundEvery = 100 * time.Millisecond

// found gets the init command of a bootstrap into the log: as the leader, or through it, since leadership may have moved
// before the command was committed. The first command counts, so it may be sent again. It then sets the cluster's feature level.
func (m *Membership) found(init []byte) {
	pause := foundEvery
	if m.store.config.Standalone {
		pause = time.Millisecond // its election takes only a few writes
	}
	for ; ; pause = min(2*pause, foundEvery) {
		if m.store.View().ClusterID == "" {
			if err := m.tryFound(init); err != nil {
				m.store.log.Debug("cluster id not committed yet", "error", err)
			}
		}
		if m.store.View().ClusterID != "" {
			err := m.store.levels.raiseForNewCluster(m.store.ctx)
			if err == nil {
				break
			}
			m.store.log.Debug("feature level of the new cluster not committed yet", "error", err)
		}
		if !sleep.For(m.store.ctx, pause) {
			return
		}
	}
	m.store.disk.Set(keyPending, nil)
}

func (m *Membership) tryFound(init []byte) error {
	ctx, cancel := context.WithTimeout(m.store.ctx, m.store.config.ApplyTimeout)
	defer cancel()
	switch leader := m.store.Leader(); {
	case leader == m.store.config.NodeID:
		_, err := m.store.apply(ctx, init)
		return err
	case leader == "" || m.store.config.Forward == nil:
		return &NotLeaderError{Leader: leader}
	default:
		answer, err := m.store.config.Forward.Forward(ctx, leader, append([]byte{forwardInit, forwardVersion}, init...))
		if err != nil {
			return err
		}
		_, err = decodeAnswer(answer)
		return err
	}
}
