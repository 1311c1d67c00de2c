package usagefiles

import (
	"os"
	"path/filepath"
	"time"

	"innkeeper/transport/billing/meter"
)

const (
	// horizon is how far ahead the size of the files is predicted.
	horizon       = 30 * 24 * time.Hour
	forecastEvery = 10 * time.Minute
	// sampledFiles is about how many files are measured to estimate the size of a set. Blocks have similar sizes.
	sampledFiles = 64
)

// shortage is the result of Keeper.Shortage.
type shortage struct{ growth, free uint64 }

// Shortage returns how many more bytes the files will take in 30 days if the activity of the last day continues, and the free space.
// Both are 0 if the disk has enough space.
func (k *Keeper) Shortage() (growth, free uint64) {
	if s := k.shortage.Load(); s != nil {
		return s.growth, s.free
	}
	return 0, 0
}

func (k *Keeper) forecast(now time.Time) {
	if k.c.Space == nil || now.Sub(k.forecastAt).Abs() < forecastEvery {
		return
	}
	k.forecastAt = now
	growth := uint64(predictGrowth(k.blocks, k.c.Retention, now, k.estimateSize))
	free, total, err := k.c.Space()
	if reserve := min(total/20, 5e9, growth); err == nil && growth+reserve > free { // the partition log needs room too
		k.shortage.Store(&shortage{growth, free})
	} else {
		k.shortage.Store(nil)
	}
}

// predictGrowth extrapolates the last complete windows of each unit, and subtracts the files that will expire.
func predictGrowth(blocks []block, retention meter.Retention, now time.Time, sizeOf func([]meter.BlockFile) float64) int64 {
	var units [meter.Month + 1]struct {
		recent, expiring []meter.BlockFile
		lengthMs         int64 // of the time that recent covers
	}
	compactedMs, horizonMs := now.Add(-5*compactEvery).UnixMilli(), now.Add(horizon).UnixMilli()
	for _, b := range blocks {
		u, window, ok := meter.StartsOf(meter.TableBlocks, b.key)
		if !ok {
			continue
		}
		unit, endMs := &units[u], compactedMs-compactedMs%u.Window().Milliseconds()
		if window.ToMs > endMs {
			continue
		}
		if endMs-window.ToMs < (24 * time.Hour).Milliseconds() {
			unit.recent, unit.lengthMs = append(unit.recent, b.file), max(unit.lengthMs, endMs-window.FromMs)
		}
		if b.file.ExpireMs <= horizonMs {
			unit.expiring = append(unit.expiring, b.file)
		}
	}
	var growth float64
	for u, unit := range units {
		growth += sizeOf(unit.recent)*float64(min(horizon, retention[u]).Milliseconds())/float64(max(unit.lengthMs, 1)) - sizeOf(unit.expiring)
	}
	return int64(max(growth, 0))
}

func (k *Keeper) estimateSize(files []meter.BlockFile) float64 {
	var bytes, measured int64
	for _, file := range files {
		if int(file.Sum[0]) > 256*sampledFiles/len(files) { // a hash samples evenly
			continue
		}
		if info, err := os.Stat(filepath.Join(k.c.Dir, file.Name())); err == nil {
			bytes, measured = bytes+info.Size(), measured+1
		}
	}
	return float64(bytes) / float64(max(measured, 1)) * float64(len(files))
}
