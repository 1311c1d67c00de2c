package meter

import (
	"cmp"
	"maps"
)

// ceiling keeps a failure or a move from raising a peak. A partition that was not reported keeps its last counts. They include channels that
// would have closed since, while other partitions report the channels that replace them. So until it is reported again, no app counts more
// channels than it did when all partitions were last reported. After lateMax, the current counts become the ceiling.
type ceiling struct {
	parts   map[uint32]Partition // nil until all partitions have been reported
	takenMs int64
	applies bool

	reports map[uint32]partitionReports // of the current layout
}

// partitionReports tracks whether a partition is reported in every second.
type partitionReports struct {
	fresh  bool  // it was reported since the last update
	lateMs int64 // the first of the consecutive updates that found no new report, or 0
}

func newCeiling() ceiling { return ceiling{reports: map[uint32]partitionReports{}} }

func (c *ceiling) reported(part uint32) { c.reports[part] = partitionReports{fresh: true} }

// forgetPartitions starts a new layout.
func (c *ceiling) forgetPartitions() { clear(c.reports) }

// update runs before each sample.
func (c *ceiling) update(b *Board, nowMs int64) {
	c.takenMs = min(c.takenMs, nowMs) // the clock may have gone back
	late := c.noteLatePartitions(nowMs)
	outdated := late || b.former != nil // the reports of a former layout have ended in different seconds
	c.applies = c.parts != nil && nowMs-c.takenMs <= lateMax && outdated
	if !c.applies && b.Complete() {
		c.parts, c.takenMs = maps.Clone(b.counted()), nowMs
	}
}

// noteLatePartitions marks the partitions that have no new report, and reports whether any has been late for less than lateMax.
func (c *ceiling) noteLatePartitions(nowMs int64) (late bool) {
	for part, r := range c.reports {
		if !r.fresh {
			r.lateMs = min(cmp.Or(r.lateMs, nowMs), nowMs)
			late = late || nowMs-r.lateMs < lateMax
		}
		c.reports[part] = partitionReports{lateMs: r.lateMs}
	}
	return late
}

// apply lowers the channels of the apps that exceed the ceiling.
func (c *ceiling) apply(links []*appLink) {
	if !c.applies {
		return
	}
	most := make(map[string]int64, len(links))
	for _, p := range c.parts {
		for app, n := range p.Open {
			most[app] += n
		}
	}
	for _, l := range links {
		if n := most[l.name]; l.now.Channels > n {
			l.now.Channels, l.capped = n, true
		}
	}
}
