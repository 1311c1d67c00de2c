package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/auth"
	"innkeeper/transport/pusher/signature"
	"innkeeper/transport/web/probe"
)

const (
	// samples is the number of probes whose only purpose is to reach more nodes.
	samples = 12
	// notableSkew is well above the error of a synchronized clock.
	notableSkew = 30 * time.Second
)

// sighting is what one response has revealed about its node.
type sighting struct {
	probe.Node
	ahead time.Duration // of this machine's clock
}

// census collects the sightings of a run.
type census struct {
	mu   sync.Mutex
	seen []sighting
}

// add counts only the part of a clock's difference that the duration of the request cannot explain.
func (c *census) add(node probe.Node, sent, received time.Time) {
	at := time.UnixMilli(node.TimeMs)
	s := sighting{Node: node, ahead: max(at.Sub(received), 0) + min(at.Sub(sent), 0)}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = append(c.seen, s)
}

// sample sends probes one after the other, so that a load balancer spreads them. It reports only a node that refuses what the first accepted.
func (d *deployment) sample(ctx context.Context) []result {
	for range samples {
		_, err := d.echo(ctx, request{target: probeTarget(d.entry, probe.KindEcho)})
		if outOfTime := ctx.Err() != nil; outOfTime {
			break
		}
		if err != nil {
			return []result{failure(err, "check that all nodes behind this address belong to one cluster and have the same keys").about("a repeated request").of("availability")}
		}
	}
	return nil
}

// comparisons must be called after all requests. adminCluster is the cluster of --admin, or "".
func (d *deployment) comparisons(adminCluster string) []result {
	if keyRefused := d.seen.App.ID == ""; keyRefused {
		return nil
	}
	return []result{judgeNodes(d.census.seen, adminCluster).of("nodes"), judgeClocks(d.census.seen, d.protocols[0]).of("clock")}
}

func judgeNodes(seen []sighting, adminCluster string) result {
	nodes, versions, nodeOf := map[string]bool{}, map[string]bool{}, map[string]string{}
	for _, s := range seen {
		nodes[s.ID], versions[s.Version], nodeOf[s.Cluster] = true, true, s.ID
	}
	var clusters []string
	for _, id := range slices.Sorted(maps.Keys(nodeOf)) {
		clusters = append(clusters, fmt.Sprintf("%s (node %s)", id, nodeOf[id]))
	}
	const join = "run one instance, or let the others join its cluster with node.join and empty data directories"
	switch {
	case len(clusters) > 1:
		return report(failed, "this address leads to %d clusters, whose clients cannot reach each other: %s", len(clusters), strings.Join(clusters, ", ")).remedy(join)
	case adminCluster != "" && nodeOf[adminCluster] == "":
		return report(failed, "this address leads to the cluster %s, but --admin to the cluster %s", clusters[0], adminCluster).remedy("correct --admin, or " + join)
	}
	names := strings.Join(slices.Sorted(maps.Keys(versions)), " and ")
	r := report(passed, "reached %s of one cluster, with version %s", terminal.Count(len(nodes), "node"), names)
	if len(versions) > 1 {
		r.Status = info // normal during an upgrade
	}
	return r
}

// judgeClocks fails if the difference exceeds what the key's protocol tolerates in a backend's signed requests.
func judgeClocks(seen []sighting, protocol string) result {
	worst := slices.MaxFunc(seen, func(a, b sighting) int { return cmp.Compare(a.ahead.Abs(), b.ahead.Abs()) })
	skew, direction := worst.ahead.Abs().Round(time.Second), "ahead of"
	if worst.ahead < 0 {
		direction = "behind"
	}
	if skew < notableSkew {
		return report(passed, "the clocks of the nodes and this machine differ by less than %v", notableSkew)
	}
	r := report(failed, "the clock of %s is %v %s this machine's, which affects tokens and signatures", cmp.Or(worst.ID, "a node"), skew, direction).
		remedy("synchronize the clocks of the nodes, your backends and this machine with NTP")
	tolerance := auth.TimestampWindow
	if protocol == pusher {
		tolerance = signature.MaxClockSkew
	}
	if skew < tolerance {
		return r.tolerated()
	}
	return r
}
