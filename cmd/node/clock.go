package node

import (
	"context"
	"slices"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/transport/admin"
)

// processSkew is the clock skew of every node in this process. Only builds with the tag skewed set it.
var processSkew func() time.Duration

// newClock creates cluster time. It measures nothing until it is run.
func (b *boot) newClock() *clock.Clock {
	skew := b.node.opts.ClockSkew
	if skew == nil {
		skew = processSkew
	}
	c := clock.New(clock.Config{
		Node: b.node.disk.NodeID(), Electors: b.clockElectors, Peers: b.cluster.Linked, Ask: b.askClock,
		Boottime: b.cluster.Boottime, Skew: skew, Logger: b.log,
	})
	b.cluster.HandleRequest(protocol.KindClock, func(context.Context, cluster.Peer, []byte) ([]byte, error) { return c.Answer(), nil })
	return c
}

// clockElectors returns the nodes whose clocks count: all Raft voters, all live members and all linked nodes. The linked nodes
// and this one are included because a log that is being replayed may list only the founder.
func (b *boot) clockElectors() (nodes []string) {
	for _, s := range b.store.Servers() {
		if s.Voter {
			nodes = append(nodes, s.ID)
		}
	}
	for _, m := range b.liveCore() {
		nodes = append(nodes, m.Node)
	}
	if len(nodes) == 0 {
		return nil
	}
	nodes = append(append(nodes, b.node.disk.NodeID()), b.cluster.Linked()...)
	slices.Sort(nodes)
	return slices.DeleteFunc(slices.Compact(nodes), cluster.IsGateway)
}

func (b *boot) askClock(ctx context.Context, node string) ([]byte, error) {
	if level := b.cluster.PeerLevel(node); level != 0 && level < kindLevels[protocol.KindClock] {
		return nil, clock.ErrUnsupported
	}
	return b.cluster.Request(ctx, node, protocol.KindClock, nil)
}

// addClocks adds the measured clock offsets to a status.
func (b *boot) addClocks(s *cluster.Status) {
	s.ClocksDisagree = b.clock.Settled() && !b.clock.Synchronized()
	for i := range s.Members {
		if offset, ok := b.clock.Offset(s.Members[i].Node); ok {
			s.Members[i].ClockOffsetMs = new(offset.Milliseconds())
		}
	}
}

func (b *boot) clockStats() admin.ClockStats {
	offset, _ := b.clock.Offset(b.node.disk.NodeID())
	return admin.ClockStats{Offset: offset, Synchronized: b.clock.Synchronized()}
}
