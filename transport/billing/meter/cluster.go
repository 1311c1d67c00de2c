package meter

// ClusterSeries counts the channels and connections of all apps together. Peaks of different accounts cannot be added up, because they
// occur at different times. Like a regional series, it has no counters, and nothing is billed by it.
const ClusterSeries = "c/"

// collectCluster adds the figures of this round to ClusterSeries. It runs after the apps are linked, and before any series is visited.
func (k *sampler) collectCluster() {
	for _, l := range k.linked {
		k.cluster = Now{k.cluster.Channels + l.now.Channels, k.cluster.Connections + l.now.Connections}
	}
	if k.cluster != (Now{}) {
		k.accrual.series(ClusterSeries)
	}
}
