// Package protocoltest provides a protocol.Gate for tests that have no partition log.
package protocoltest

import (
	"context"
	"sync/atomic"

	"innkeeper/cluster/protocol"
)

// OlderNode is the ID of the member that SetOlder adds.
const OlderNode = "n2"

// Gate is a protocol.Gate. In the zero value, all features are active.
type Gate struct{ older atomic.Int64 }

// WithOlder returns a Gate whose cluster has a member of a level.
func WithOlder(level int) *Gate {
	g := new(Gate)
	g.SetOlder(level)
	return g
}

// SetOlder gives the cluster a member of a level. Level 0 removes that member.
func (g *Gate) SetOlder(level int) { g.older.Store(int64(level)) }

// Active implements protocol.Gate.
func (g *Gate) Active(f protocol.Feature) bool { return g.Check(f).Usable() }

// Check implements protocol.Gate.
func (g *Gate) Check(f protocol.Feature) protocol.Support {
	var members []protocol.Node
	if level := int(g.older.Load()); level != 0 {
		members = append(members, protocol.Node{ID: OlderNode, Level: level})
	}
	return protocol.Assess(f, members)
}

// Require implements protocol.Gate.
func (g *Gate) Require(_ context.Context, f protocol.Feature) error { return g.Check(f).Err() }
