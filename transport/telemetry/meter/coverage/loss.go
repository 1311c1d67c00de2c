package coverage

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"innkeeper/cluster/tables"
	"innkeeper/transport/telemetry/meter"
)

const lossPrefix = "lost/"

// RecordLoss commits a loss. Call it before deleting the rows of its blocks.
func RecordLoss(ctx context.Context, log tables.Log, l meter.Loss) error {
	value, _ := json.Marshal(l) // plain data
	key := fmt.Sprintf("%s%s/%013d/%016x", lossPrefix, l.Unit, l.WindowMs, xxhash.Sum64(value))
	_, err := log.Put(ctx, tables.Put{Table: Table, Key: key, Value: value})
	return err
}

// RecordDropped commits a gap of the kind Dropped. Any node may call it, also repeatedly.
func RecordDropped(ctx context.Context, log tables.Log, p meter.Period, w meter.Watermark) error {
	g := Gap{Kind: Dropped, FromMs: p.FromMs, ToMs: meter.Minute.End(meter.Minute.Start(p.ToMs)), Term: w.MeterTerm(w.Term)}
	value, _ := json.Marshal(g) // plain data
	// Nodes can report the same start with different ends.
	_, err := log.Put(ctx, tables.Put{Table: Table, Key: fmt.Sprintf("%s/%d", g.key(), g.ToMs), Value: value})
	return err
}

// ReadLosses returns the accepted losses without decoding the rest of the coverage.
func ReadLosses(log tables.Log) []meter.Loss { return decode[meter.Loss](log, lossPrefix) }

// Losses returns the accepted losses. None is ever changed or removed, so their number identifies them. The result must not be modified.
func (c Coverage) Losses() []meter.Loss { return c.losses }
