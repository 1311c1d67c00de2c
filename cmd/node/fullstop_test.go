package node_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/health"
)

// TestFullStop stops all nodes at once; any two of three disks start the cluster again. Then it stops them one by one, as scaling
// down does. The others wait for the last one, and say so; if its disk is lost, theirs still give a backup.
func TestFullStop(t *testing.T) {
	stayOccupied := func(c *config.Config) { c.StateEvents.VacatedDelay = time.Hour } // both channels, without their clients
	withStoppedNodes(t, 3, stayOccupied, func(a *nodetest.App) {
		first, second, third := a.Nodes[0], a.Nodes[1], a.Nodes[2]
		startTogether(a.Nodes...)
		connectStrictly(a).attach("chat:a")
		var stopping sync.WaitGroup
		for _, n := range a.Nodes {
			stopping.Go(func() { n.Stop() })
		}
		stopping.Wait()
		startTogether(second, third)
		startTogether(first)
		for _, n := range a.Nodes {
			awaitVoters(a, n, 3)
		}
		connectStrictly(a).attach("chat:b")

		for _, n := range slices.Backward(a.Nodes) {
			n.Stop()
		}
		second.Start()
		a.Eventually("the node names the one that stopped last", func() error {
			if reason := fmt.Sprint(second.Ready()); !strings.Contains(reason, "start node "+first.ID()) || !strings.Contains(reason, "stopped last") {
				return fmt.Errorf("its readiness is %s", reason)
			}
			return nil
		})
		write, err := second.Operator().Backup(a.Context, true)
		a.Must(err)
		var backup bytes.Buffer
		a.Must(write(&backup))
		if info, err := node.VerifyBackup(a.Context, node.BackupSource{Backup: &backup}); err != nil || info.Info.Occupied != 2 {
			a.T.Errorf("the backup has %+v (%v), want two channels", info, err)
		}
		startTogether(third, first)
		second.AwaitReady()
		awaitVoters(a, first, 3)
	})
}

// TestOrderedStart: with ordered_start the first of three founders counts as ready while it is alone, so that an orchestrator
// starts the others. Clients are refused, and there is one cluster in the end.
func TestOrderedStart(t *testing.T) {
	withStoppedNodes(t, 3, func(c *config.Config) { c.Node.OrderedStart = true }, func(a *nodetest.App) {
		first := a.Nodes[0]
		first.Start()
		a.Eventually("the first node reports that it is ready", func() error {
			_, err := a.Admin(http.MethodGet, "/readyz", "")
			return err
		})
		if got := len(first.Store().Membership().Servers()); got != 0 {
			a.T.Errorf("it founded a cluster of %d", got)
		}
		_, err := a.Call(http.MethodGet, a.URL(health.ClientPath), "")
		a.Refused(err, "status 503")
		a.Nodes[1].Start()
		a.Nodes[2].Start()
		for _, n := range a.Nodes {
			a.Eventually("there is one cluster", func() error {
				if n.Status().LeaseMs <= 0 || n.Ready() != nil || voters(n) != 3 {
					return fmt.Errorf("node %d has the status %+v", n.Index, n.Status())
				}
				return nil
			})
			if id := n.Status().ClusterID; id != first.Status().ClusterID {
				a.T.Errorf("cluster %s, want %s", id, first.Status().ClusterID)
			}
		}
	})
}
