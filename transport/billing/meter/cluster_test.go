package meter

import "testing"

// The apps peak at different times, so the cluster's peak is less than the sum of theirs.
func TestClusterSeriesHasThePeakOfAllApps(t *testing.T) {
	log, board := newTableLog(), NewBoard()
	for i, open := range []map[string]int64{{"x": 5, "y": 1}, {"x": 2, "y": 6}, {}} {
		m, nowMs := log.resume(t, uint64(i+1)), march.UnixMilli()+int64(i)*1000 // each sample has a new leader
		apps := []App{{ID: "x", Connections: open["x"]}, {ID: "y", Connections: 1}}
		board.Take("b1", &Report{N: uint64(i + 1), Apps: apps, Partitions: []Partition{{Open: open}}})
		board.Live([]string{"b1"}, nowMs)
		m.Sample(nowMs, board)
		log.write(m, nowMs)
	}
	entries := log.find(t, Query{Series: ClusterSeries, Unit: Month})
	if len(entries) != 1 || entries[0].Row.Channels.Peak != 8 || entries[0].Row.Channels.Min != 0 || entries[0].Row.Connections.Peak != 6 {
		t.Errorf("got %+v, want peaks of 8 channels and 6 connections", entries)
	}
}
