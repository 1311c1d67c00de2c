package coverage

import (
	"sync"

	"innkeeper/cluster/tables"
)

const (
	// servedIntoGapMs is how far into a gap clients may still have been connected, because the watermark follows the samples by some seconds.
	servedIntoGapMs = 30_000
	// recoveryMs is how long after the first sample a partition may still be taken over.
	recoveryMs = 20_000
)

// Downtime tells when an outage of the cluster began. It is safe for concurrent use.
type Downtime struct {
	Log tables.Log

	mu       sync.Mutex
	version  uint64 // of Table, when coverage was read
	coverage Coverage
}

// LastServed returns the latest time at which a client can have been connected that was found missing in a recovery at recoveredMs.
// That is recoveredMs if the outage was too short to be recorded. A restored cluster counts as down since its backup.
func (d *Downtime) LastServed(recoveredMs int64) int64 {
	version := d.Log.TableVersion(Table)
	d.mu.Lock()
	defer d.mu.Unlock()
	if version != d.version {
		d.version, d.coverage = version, Read(d.Log)
	}
	return d.coverage.lastServed(recoveredMs)
}

func (c Coverage) lastServed(recoveredMs int64) int64 {
	corrections := c.Corrections()
	for _, g := range c.gaps { // the oldest matching gap gives the earliest time
		g = g.corrected(corrections)
		endedByRecovery := g.FromMs < recoveredMs && recoveredMs <= g.ToMs+recoveryMs
		if !g.Kind.Unsampled() || !endedByRecovery {
			continue
		}
		if g.Kind == Restored { // that gap includes the minute of the backup
			g.FromMs += minuteMs
		}
		return min(recoveredMs, g.FromMs+servedIntoGapMs)
	}
	return recoveredMs
}
