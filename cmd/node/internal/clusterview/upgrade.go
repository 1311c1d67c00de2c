package clusterview

import (
	"context"
	"fmt"
	"strings"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/protocol"
)

// obstacleInterval is how often ReportUpgradeObstacle looks for a new reason.
const obstacleInterval = time.Second

// UpgradeObstacle returns why this node cannot serve beside the other nodes of its cluster, or "" if nothing is known to prevent that.
// A semicolon separates the problem from the remedy.
func (v *View) UpgradeObstacle() string {
	levels := v.Store.Levels()
	if levels.OldestRecorded() {
		return ""
	}
	refused := v.Cluster.RefusedAsOlder()
	if len(refused) == 0 {
		return levels.Refusal()
	}
	var nodes []string
	for _, n := range refused {
		nodes = append(nodes, fmt.Sprintf("node %s runs %s", n.ID, protocol.Series(n.Level)))
	}
	return fmt.Sprintf("%s; upgrade the cluster to %s first, or stop all nodes and start them with this version",
		strings.Join(nodes, ", "), protocol.Series(protocol.LevelOldest))
}

// ReportUpgradeObstacle logs each new UpgradeObstacle, until there can be none or ctx ends.
func (v *View) ReportUpgradeObstacle(ctx context.Context) {
	logged := ""
	for !v.Store.Levels().OldestRecorded() && sleep.For(ctx, obstacleInterval) {
		obstacle := v.UpgradeObstacle()
		if obstacle != "" && obstacle != logged {
			v.env.Logger.Error("this node cannot join its cluster, and is waiting", "reason", obstacle)
		}
		logged = obstacle
	}
}
