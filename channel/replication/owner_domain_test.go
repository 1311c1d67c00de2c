package replication

import (
	"slices"
	"testing"

	"innkeeper/channel/frame"
)

// The owner is in zone a. A move to a2 and a change of the replica from b1 to c1 overlap, and the committed set must include a copy
// outside zone a throughout.
func TestSetKeepsACopyOutsideTheOwnersDomain(t *testing.T) {
	peer := func(node string) Peer { return Peer{GatewayID: frame.GatewayID{Node: node, Boot: "b"}, Session: 1} }
	o := NewOwner(peer("a1").GatewayID)
	streams := map[string]uint64{}
	var committed []string
	expect := func(want ...string) {
		t.Helper()
		for range 3 {
			plan := o.Next(true, false)
			for _, p := range plan.Begin {
				streams[p.Node] = uint64(len(streams) + 1)
				o.Began(p, streams[p.Node])
			}
			if plan.Propose != nil {
				committed = (&Record{InSync: plan.Propose[1:]}).Nodes()
				o.Committed()
			}
		}
		if slices.Sort(committed); !slices.Equal(committed, want) {
			t.Fatalf("the committed replicas are %v, want %v", committed, want)
		}
	}
	o.Want([]Peer{peer("b1"), peer("a2")}, 1, "a2")
	expect()
	o.Confirmed(streams["b1"])
	expect("b1")

	o.Want([]Peer{peer("a2"), peer("c1"), peer("b1")}, 1, "a2")
	expect("b1")
	o.Confirmed(streams["a2"])
	expect("a2", "b1")
	o.Confirmed(streams["c1"])
	expect("a2", "c1")

	o.Lost(peer("c1"))
	if o.Lacks() != 1 {
		t.Errorf("with all copies in one zone, %d are reported missing", o.Lacks())
	}
	o.Want([]Peer{peer("a2")}, 1, "a2")
	if o.Lacks() != 0 {
		t.Errorf("with no other zone left, %d are reported missing", o.Lacks())
	}
}
