package serve

import (
	"net/netip"
	"testing"
)

// The ports between nodes are still free when the others are picked, because no node listens yet.
func TestRandomPortsDifferFromThoseBetweenNodes(t *testing.T) {
	p, between := &place{}, map[uint16]bool{}
	for port := 10000; port < 20000; port += 1000 {
		p.Nodes = append(p.Nodes, placeNode{Cluster: loopback(port), Gossip: loopback(port + 500)})
		between[uint16(port)], between[uint16(port+500)] = true, true
	}
	for range 200 {
		list, err := p.edges("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			if between[netip.MustParseAddrPort(e.client).Port()] || between[netip.MustParseAddrPort(e.admin).Port()] {
				t.Fatalf("%+v has a port that nodes use among themselves", e)
			}
		}
	}
}
