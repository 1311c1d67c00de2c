package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/gossip"
	"innkeeper/cluster/link"
)

// A node without a link is reported once, after a while, and again only after there was one.
func TestUnlinkedIsReportedOnce(t *testing.T) {
	u, began := unlinked{}, time.Now()
	nodes := []gossip.Node{{Peer: link.Peer{Node: "n2", Boot: "b1"}, Meta: gossip.Meta{Addr: "10.0.0.2:7900"}}, {Peer: link.Peer{Node: "n3", Boot: "b1"}}}
	for _, step := range []struct {
		at      time.Duration
		down    bool
		list    int
		reports int
	}{
		{0, true, 0, 0},
		{unlinkedFor - 1, true, 0, 0},
		{unlinkedFor, true, 1, 1},
		{2 * unlinkedFor, true, 1, 0},
		{3 * unlinkedFor, false, 0, 0},
		{4 * unlinkedFor, true, 0, 0},
		{5 * unlinkedFor, true, 1, 1},
	} {
		reports := 0
		list := u.look(nodes, began.Add(step.at), func(n gossip.Node) error {
			if step.down && n.Node == "n2" {
				return errors.New("timeout")
			}
			return nil
		}, func(gossip.Node, error) { reports++ })
		if len(list) != step.list || reports != step.reports || len(list) == 1 && list[0] != "n2 at 10.0.0.2:7900 (timeout)" {
			t.Errorf("after %v: %q with %d reports, want %d and %d", step.at, list, reports, step.list, step.reports)
		}
	}
}

// Two nodes that are cut off from each other, but not from the leader, stay members. Both say what is wrong.
func TestUnlinkedFollowers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster(3)
		f := w.others(w.raft.leaderID())
		cut := func(off bool) { w.cutPair(w.nodes[f[0]], w.nodes[f[1]], off) }
		says := func() string {
			var all []string
			for _, id := range f {
				for _, s := range w.nodes[id].Unlinked() {
					peer, _, _ := strings.Cut(s, " ")
					all = append(all, id+"-"+peer)
				}
			}
			return strings.Join(all, " ")
		}
		cut(true)
		w.await(time.Minute, "both say it", func() bool { return says() == fmt.Sprintf("%s-%s %s-%s", f[0], f[1], f[1], f[0]) })
		cut(false)
		w.await(time.Minute, "they are linked again", func() bool { return says() == "" && w.serving("n1", "n2", "n3") })
	})
}
