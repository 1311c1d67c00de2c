package cluster

import (
	"fmt"
	"strings"
	"testing"

	"innkeeper/cluster/gossip"
	"innkeeper/cluster/link"
)

func TestBootstrapObstacle(t *testing.T) {
	expecting := func(expects ...int) (nodes []gossip.Node) {
		for i, n := range expects {
			nodes = append(nodes, gossip.Node{Peer: link.Peer{Node: fmt.Sprint("n", i)}, Meta: gossip.Meta{Expect: n}})
		}
		return nodes
	}
	for _, c := range []struct {
		expect int
		others []gossip.Node
		want   string
	}{
		{0, nil, ""},
		{0, expecting(0, 0), "set node.bootstrap_expect to 3 on each"},
		{0, append(expecting(0), gossip.Node{Meta: gossip.Meta{ClusterID: "c"}}), ""},
		{3, expecting(3), "only 2 nodes are running"},
		{3, append(expecting(3), expecting(3)...), "only 2 nodes are running"},
		{3, expecting(3, 0), "is 3 on only 2 of the 3 nodes"},
		{3, expecting(3, 3, 0), ""},
	} {
		if got := bootstrapObstacle(c.expect, c.others); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("expecting %d among %v: got %q, want %q", c.expect, c.others, got, c.want)
		}
	}
}
