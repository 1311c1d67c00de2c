package usage

import (
	"cmp"
	"maps"
	"slices"

	"innkeeper/transport/telemetry/meter"
)

// Region is the part of a row's connections that the nodes of one region held.
type Region struct {
	Region      string `json:"region"`
	Connections Gauge  `json:"connections"`
}

// addRegions fills in the regions of rows, which are keyed by series. active lists the series that have data in the period's months.
func (s *Service) addRegions(rows map[string]*Row, active []string, period meter.Period, nowMs int64) error {
	regional := slices.DeleteFunc(slices.Clone(active), func(name string) bool {
		_, total, ok := meter.SplitRegionSeries(name)
		return !ok || rows[total] == nil
	})
	sums, err := s.Archive.Sums(regional, period, nowMs)
	if err != nil {
		return err
	}
	for name, sum := range sums {
		if region, total, _ := meter.SplitRegionSeries(name); sum.Active() {
			rows[total].Regions = append(rows[total].Regions, Region{region, gauge(sum.Connections, sum.ConnectionsPeakAt)})
		}
	}
	for _, row := range rows {
		slices.SortFunc(row.Regions, func(a, b Region) int { return cmp.Compare(a.Region, b.Region) })
	}
	return nil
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
