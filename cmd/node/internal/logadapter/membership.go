package logadapter

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster"
	"innkeeper/cluster/clock"
	"innkeeper/cmd/node/internal/attributes"
	"innkeeper/raftstore"
)

// Membership implements cluster.Log and cluster.Mirror. The cluster is created before the partition log, whose Raft traffic it carries,
// so Bind must be called before the cluster starts.
type Membership struct {
	// HandOver prepares the transfer of leadership to a chosen node. It may be nil, and must be set before the cluster starts.
	HandOver func(context.Context) (resume func())

	boot          string
	leaderChanged wakeup.Signal

	store *raftstore.Store
	clock *clock.Clock

	cached     atomic.Pointer[cachedView]
	cold       coldStart
	attributes attributes.Store
}

// cachedView is the translation of the newest view.
type cachedView struct {
	source     *raftstore.View
	translated *cluster.View
}

// NewMembership returns the adapter for a boot.
func NewMembership(boot string) *Membership {
	return &Membership{boot: boot, leaderChanged: wakeup.New()}
}

// Bind completes the adapter.
func (m *Membership) Bind(store *raftstore.Store, clock *clock.Clock) {
	m.store, m.clock = store, clock
}

// NotifyLeaderChanged passes on the store's signal, which can have only one reader.
func (m *Membership) NotifyLeaderChanged() { m.leaderChanged.Raise() }

// ColdStartPlus returns the time at which grace has elapsed since the cluster's last cold start, or zero if there was none.
func (m *Membership) ColdStartPlus(grace time.Duration) time.Time { return m.cold.until(grace) }

func (m *Membership) HasState() bool { return m.store.Membership().HasState() }

func (m *Membership) Bootstrap(clusterID string, partitions int, servers []cluster.Server) error {
	var ss []raftstore.Server
	for _, s := range servers {
		ss = append(ss, raftstore.Server{ID: s.ID, Addr: s.Addr})
	}
	return m.store.Membership().Bootstrap(clusterID, partitions, ss)
}

func (m *Membership) IsLeader() bool                   { return m.store.IsLeader() }
func (m *Membership) Leader() string                   { return m.store.Leader() }
func (m *Membership) Term() uint64                     { return m.store.Term() }
func (m *Membership) LeaderChanged() <-chan struct{}   { return m.leaderChanged }
func (m *Membership) Verify(ctx context.Context) error { return m.store.Verify(ctx) }

func (m *Membership) Servers() []cluster.Server {
	var ss []cluster.Server
	for _, s := range m.store.Membership().Servers() {
		ss = append(ss, cluster.Server{ID: s.ID, Addr: s.Addr, Voter: s.Voter})
	}
	return ss
}

func (m *Membership) AddNonvoter(ctx context.Context, id, addr string) error {
	return m.store.Membership().AddNonvoter(ctx, id, addr)
}

func (m *Membership) Remove(ctx context.Context, id string) error {
	return m.store.Membership().Remove(ctx, id, "")
}

func (m *Membership) Promote(ctx context.Context, id, addr string) error {
	return m.store.Membership().Promote(ctx, id, addr)
}

func (m *Membership) Demote(ctx context.Context, id string) error {
	return m.store.Membership().Demote(ctx, id)
}

func (m *Membership) Transfer(ctx context.Context, to string) error {
	if to == "" {
		return m.store.Membership().Transfer(ctx)
	}
	if m.HandOver != nil {
		resume := m.HandOver(ctx)
		defer resume()
	}
	return m.store.Membership().TransferTo(ctx, to)
}

func (m *Membership) View() *cluster.View {
	v := m.store.View()
	if m.clock.Settled() { // this boot does not ask to become a member before that
		m.cold.look(v, m.boot, time.Now(), m.clock.Now())
	}
	if cached := m.cached.Load(); cached != nil && cached.source == v {
		return cached.translated
	}
	view := &cluster.View{
		ClusterID: v.ClusterID, Table: v.Table, ColdMs: v.ColdMs, Version: v.Table.Version,
		Level: int(m.store.Levels().InForce()), LevelRelease: m.store.Levels().Release(),
	}
	for _, x := range v.Members {
		view.Members = append(view.Members, cluster.Member{
			Node: x.Node, Boot: x.Boot, State: cluster.MemberState(x.State),
			Cluster: x.Cluster, Gossip: x.Gossip, Client: x.Client, Admin: x.Admin,
		})
	}
	m.attributes.Fill(Tables{m.store}, view)
	m.cached.Store(&cachedView{v, view})
	return view
}

func (m *Membership) Changed() <-chan struct{} { return m.store.Changed() }

func (m *Membership) Commit(ctx context.Context, c cluster.MembershipChange) error {
	if err := attributes.Prepare(ctx, Tables{m.store}, m.View(), c); err != nil {
		return err
	}
	out := raftstore.MembershipChange{IfVersion: c.IfVersion, Forget: c.Forget, Cold: c.Cold, TimeMs: m.clock.Now().UnixMilli()}
	for _, x := range c.Members {
		out.Members = append(out.Members, raftstore.Member{
			Node: x.Node, Boot: x.Boot, State: raftstore.MemberState(x.State),
			Cluster: x.Cluster, Gossip: x.Gossip, Client: x.Client, Admin: x.Admin,
		})
	}
	for _, s := range c.Slots {
		out.Slots = append(out.Slots, raftstore.SlotChange{Part: s.Part, Owner: s.Owner, Follower: s.Follower, Bump: s.Bump})
	}
	err := m.store.Membership().Commit(ctx, out)
	if errors.Is(err, raftstore.ErrConflict) {
		return cluster.ErrConflict
	}
	return err
}

func (m *Membership) Repartition(ctx context.Context, c cluster.Layout) error {
	out := raftstore.Repartition{IfVersion: c.IfVersion, TimeMs: m.clock.Now().UnixMilli()}
	for _, s := range c.Slots {
		out.Slots = append(out.Slots, raftstore.Placement{Owner: s.Owner, Follower: s.Follower})
	}
	err := m.store.Membership().Repartition(ctx, out)
	if errors.Is(err, raftstore.ErrConflict) {
		return cluster.ErrConflict
	}
	return err
}

// ServeMirror implements cluster.Mirror.
func (m *Membership) ServeMirror(ctx context.Context, request []byte) ([]byte, error) {
	return m.store.Mirroring().Serve(ctx, request)
}

// UpdateMirror implements cluster.Mirror.
func (m *Membership) UpdateMirror(ctx context.Context, wait bool, ask func(context.Context, []byte) ([]byte, error)) error {
	err := m.store.Mirroring().Update(ctx, wait, ask)
	if errors.Is(err, raftstore.ErrMirrorLost) {
		return cluster.ErrMirrorLost
	}
	return err
}
