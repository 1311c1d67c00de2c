package node

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/health"
	"innkeeper/raftstore"
)

// founders are nodes that found a cluster together, at addresses that they keep.
func founders(t *testing.T, n int) []config.Config {
	dirs := make([]string, n)
	for i := range dirs {
		dirs[i] = t.TempDir()
	}
	return at(dirs, freePlaces(t, n))
}

// start starts nodes together and waits until all serve.
func start(t *testing.T, cfgs ...config.Config) []*running {
	var nodes []*running
	for _, cfg := range cfgs {
		nodes = append(nodes, run(t, cfg))
	}
	for _, n := range nodes {
		n.ready()
	}
	return nodes
}

// TestFullStop stops all nodes at once; any two of three disks start the cluster again. Then it stops them one by one, as scaling
// down does. The others wait for the last one, and say so; if its disk is lost, theirs still give a backup.
func TestFullStop(t *testing.T) {
	t.Parallel()
	cfgs := founders(t, 3)
	for i := range cfgs {
		cfgs[i].StateEvents.VacatedDelay = time.Hour // both channels stay occupied without their clients
	}
	nodes := start(t, cfgs...)
	nodes[0].occupy("chat:a")
	for _, n := range nodes {
		n.cancel()
	}
	for _, n := range nodes {
		n.end()
	}
	nodes = start(t, cfgs[1], cfgs[2])
	nodes = append(start(t, cfgs[0]), nodes...)
	for _, n := range nodes {
		n.until("three votes", func() bool { return n.voters() == 3 })
	}
	nodes[0].occupy("chat:b")

	for i := range nodes {
		n := nodes[len(nodes)-1-i]
		n.cancel()
		n.end()
	}
	second := run(t, cfgs[1])
	second.until("word of the last one", func() bool {
		err := second.Ready()
		return err != nil && strings.Contains(err.Error(), "start node "+nodes[0].ID()) && strings.Contains(err.Error(), "stopped last")
	})
	write, err := second.boot.Load().operator.Backup(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "backup")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := write(f); err != nil {
		t.Fatal(err)
	}
	if info, err := raftstore.CheckBackup(path); err != nil || info.Occupied != 2 {
		t.Errorf("the backup has %+v (%v), want two channels", info, err)
	}
	third := run(t, cfgs[2])
	first := run(t, cfgs[0])
	for _, n := range []*running{first, second, third} {
		n.ready()
	}
	first.until("three votes", func() bool { return first.voters() == 3 })
}

// TestOrderedStart: with ordered_start the first of three founders counts as ready while it is alone, so that an orchestrator
// starts the others. Clients are refused, and there is one cluster in the end.
func TestOrderedStart(t *testing.T) {
	t.Parallel()
	cfgs := founders(t, 3)
	for i := range cfgs {
		cfgs[i].Node.OrderedStart = true
	}
	first := run(t, cfgs[0])
	first.until("ready in order", func() bool {
		res, _ := request(t, http.MethodGet, "http://"+first.AdminAddr()+"/readyz", "", "", nil)
		return res.StatusCode == http.StatusOK
	})
	if got := len(first.boot.Load().view.Store.Membership().Servers()); got != 0 {
		t.Errorf("it founded a cluster of %d", got)
	}
	if res, body := request(t, http.MethodGet, "http://"+first.ClientAddr()+health.ClientPath, "", "", nil); res.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("clients are told %s %s", res.Status, body)
	}
	second, third := run(t, cfgs[1]), run(t, cfgs[2])
	for _, n := range []*running{first, second, third} {
		n.until("one cluster", func() bool { return n.Status().LeaseMs > 0 && n.Ready() == nil && n.voters() == 3 })
		if id := n.Status().ClusterID; id != first.Status().ClusterID {
			t.Errorf("cluster %s, want %s", id, first.Status().ClusterID)
		}
	}
}
