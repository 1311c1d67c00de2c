package meter

import "maps"

// ceiling keeps the failure of an owner from raising a peak. The last counts of a silent owner include channels that would have closed since,
// while other owners report the channels that replace them. So until its partitions are reported again, no app counts more channels than it
// did when all owners last reported. That lasts for at most lateMax.
type ceiling struct {
	parts   map[uint32]Partition // nil until all partitions have been reported
	takenMs int64
	applies bool
}

// update runs once a second, after the board has determined which boots are late.
func (c *ceiling) update(b *Board, nowMs int64) {
	c.takenMs = min(c.takenMs, nowMs) // the clock may have gone back
	c.applies = c.parts != nil && nowMs-c.takenMs <= lateMax && b.hasSilentOwner(nowMs)
	if !c.applies && b.Complete() {
		c.parts, c.takenMs = maps.Clone(b.counted()), nowMs
	}
}

// hasSilentOwner reports whether a partition was last reported by a boot that has recently stopped reporting.
func (b *Board) hasSilentOwner(nowMs int64) bool {
	for _, id := range b.owners {
		if k := b.boots[id]; k != nil && k.isLate(nowMs) {
			return true
		}
	}
	return false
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
