package meter

import "strings"

// A regional series counts the connections that an app or account has on the nodes of one region. It is stored like any other series,
// but has no channels and no counters: a channel belongs to the whole cluster.
const regionPrefix = "r/"

// RegionSeries is the name of the regional series of an app's or account's series. A region's name contains no slash.
func RegionSeries(region, series string) string { return regionPrefix + region + "/" + series }

// SplitRegionSeries is the inverse of RegionSeries. ok is false for the name of any other series.
func SplitRegionSeries(name string) (region, series string, ok bool) {
	if rest, regional := strings.CutPrefix(name, regionPrefix); regional {
		return strings.Cut(rest, "/")
	}
	return "", "", false
}

// Locate sets the region of each boot. The connections of a boot that is not in the map count only toward the totals.
func (b *Board) Locate(regions map[string]string) {
	for id, boot := range b.boots {
		boot.region = regions[id]
	}
}

// collectRegions adds the connections of this round to the regional series. It runs after the apps are linked, and before any series
// is visited.
func (k *sampler) collectRegions(b *Board) {
	type key struct {
		region string
		total  *series
	}
	connections := map[key]int64{}
	for _, boot := range b.boots {
		if boot.region == "" || boot.goneMs != 0 {
			continue
		}
		for i := range boot.apps {
			if app := &boot.apps[i]; app.Connections > 0 {
				l := k.apps[app.ID]
				connections[key{boot.region, l.own}] += app.Connections
				connections[key{boot.region, l.account}] += app.Connections
			}
		}
	}
	for of, n := range connections {
		// A new series starts at the total's last sample and waits for late nodes if the total does, so that the regions add up to it.
		s := k.accrual.seriesFrom(of.total.atMs, RegionSeries(of.region, of.total.name))
		s.fresh = s.fresh && of.total.fresh
		s.regional = n
	}
}
