package main

import (
	"context"
	"slices"
	"testing"
	"time"
)

func TestBareRoutes(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 5} {
		for from := range nodes {
			for _, channel := range []string{"a", "b", "c", "d", "e"} {
				hops := appendRoute(nil, from, channel, nodes)
				at := append([]byte{byte(from)}, hops[1:]...)
				if int(hops[0]) != len(hops)-1 || slices.Max(at) >= byte(nodes) || len(slices.Compact(slices.Clone(at))) != len(at) {
					t.Errorf("%d nodes, from %d: %v", nodes, from, hops)
				}
				if nodes > 1 && len(hops) < 3 {
					t.Errorf("%d nodes, from %d: %v has no way to a replica and back", nodes, from, hops)
				}
			}
		}
	}
}

// The load finds all messages that it counts.
func TestBareCluster(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := &bareCluster{attached: map[string][]*bareSpeaker{}}
	for id := range 3 {
		l, err := startBareNode(id, c.nodes)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		c.nodes = append(c.nodes, l.Addr().String())
	}
	run, err := startSmall(ctx, &broker{nodes: 3, connect: c.connect}, 12, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer run.close()
	if err := run.closedLoop(ctx, 10, 4); err != nil {
		t.Error(err)
	}
	if took := run.took.Load().Quantile(0.5); took <= 0 {
		t.Errorf("a message took %v", took)
	}
}
