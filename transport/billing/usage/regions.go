package usage

import (
	"maps"
	"slices"

	"innkeeper/transport/billing/meter"
)

// Region is the part of a row's connections that the nodes of one region held.
type Region struct {
	Region      string `json:"region"`
	Connections Gauge  `json:"connections"`
}

// regionsOf returns the regions in which a series had connections.
func (b *builder) regionsOf(series string) (list []Region) {
	for _, region := range b.regions {
		if sum := b.sums[meter.RegionSeries(region, series)]; sum.Active() {
			list = append(list, Region{region, gauge(sum.Connections, sum.ConnectionsPeakAt)})
		}
	}
	return list
}

// regionNames returns the regions of all rows, sorted.
func (r *Report) regionNames() []string {
	names := map[string]bool{}
	for i := range r.Rows {
		for _, region := range r.Rows[i].Regions {
			names[region.Region] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// regionHeader returns the names of the CSV columns of regions. Regions are columns and not rows, so that sums over rows stay correct.
func regionHeader(regions []string) (header []string) {
	for _, name := range regions {
		header = append(header, "peak_connections:"+name, "peak_connections_at_utc:"+name, "connection_minutes:"+name)
	}
	return header
}

// regionCells returns the row's values for regionHeader.
func (r *Row) regionCells(regions []string) (cells []any) {
	for _, name := range regions {
		var g Gauge
		if i := slices.IndexFunc(r.Regions, func(region Region) bool { return region.Region == name }); i >= 0 {
			g = r.Regions[i].Connections
		}
		cells = append(cells, g.Peak, g.PeakAt, g.Minutes)
	}
	return cells
}
