package topology

import (
	"fmt"
	"slices"
	"strings"
)

// Check explains why a cluster of the given nodes cannot meet its goals, with one message for each cause.
func (t Topology) Check(nodes []string) (problems []string) {
	if t.Level() != Region && t.PreferredRegion == "" {
		return nil
	}
	var regions, without []string
	for _, node := range nodes {
		if region := t.Locations[node].Region; region == "" {
			without = append(without, node)
		} else if !slices.Contains(regions, region) {
			regions = append(regions, region)
		}
	}
	slices.Sort(regions)
	found := strings.Join(regions, ", ")
	if len(without) > 0 {
		problems = append(problems, fmt.Sprintf("cluster.survive and cluster.preferred_region need node.region on every node; set it on %s", strings.Join(without, ", ")))
	}
	if t.Level() == Region && len(regions) < MinDomains {
		problems = append(problems, fmt.Sprintf("cluster.survive is region, which needs nodes in at least %d regions, but the cluster has only %s; add nodes in another region, or set cluster.survive to zone", MinDomains, found))
	}
	if t.PreferredRegion != "" && !slices.Contains(regions, t.PreferredRegion) {
		problems = append(problems, fmt.Sprintf("cluster.preferred_region is %s, but no node is in that region; choose one of %s", t.PreferredRegion, found))
	}
	return problems
}
