package coverage

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/telemetry/meter"
)

const lossPrefix = "lost/"

// loss is a run of whole intervals that some series no longer have. The other units still describe that time.
type loss struct {
	Unit   meter.Unit `json:"unit"`
	FromMs int64      `json:"from_ms"`
	ToMs   int64      `json:"to_ms"`
}

// RecordLoss commits the gap for a row of meter.TableBlocks. Call it before deleting that row.
func RecordLoss(ctx context.Context, log tables.Log, blockKey string, nowMs int64) error {
	u, starts, ok := meter.StartsOf(meter.TableBlocks, blockKey)
	if !ok {
		return fmt.Errorf("%.80q is not the key of a usage block", blockKey)
	}
	// Windows are not aligned with months. A block has only intervals that have ended, even if its window has not.
	roundUp := func(ms int64) int64 { return u.End(u.Start(ms - 1)) }
	l := loss{u, roundUp(starts.FromMs), min(roundUp(starts.ToMs), u.Start(nowMs))}
	value, _ := json.Marshal(l) // plain data
	_, err := log.Put(ctx, tables.Put{Table: Table, Key: fmt.Sprintf("%s%s/%013d", lossPrefix, u, l.FromMs), Value: value})
	return err
}

// Expired implements meter.Expiry, so that a loss affects only the periods that are summed from its unit.
func (l loss) Expired(u meter.Unit, p meter.Period, _ int64) (meter.Period, time.Duration) {
	if u != l.Unit {
		return meter.Period{}, 0
	}
	return p.Intersect(meter.Period{FromMs: l.FromMs, ToMs: l.ToMs}), 0
}

func (c Coverage) lostWithin(p meter.Period, w meter.Watermark, nowMs int64) (list []Gap) {
	for _, l := range c.losses {
		for _, part := range p.Expired(l, w, nowMs) {
			list = append(list, Gap{Kind: Lost, FromMs: part.FromMs, ToMs: part.ToMs})
		}
	}
	return list
}
