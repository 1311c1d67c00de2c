package coverage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
)

const lossPrefix = "lost/"

// RecordLoss commits a loss. Call it before deleting the rows of its blocks.
func RecordLoss(ctx context.Context, log tables.Log, l meter.Loss) error {
	value, _ := json.Marshal(l) // plain data
	key := fmt.Sprintf("%s%s/%013d/%016x", lossPrefix, l.Unit, l.WindowMs, xxhash.Sum64(value))
	_, err := log.Put(ctx, tables.Put{Table: Table, Key: key, Value: value})
	return err
}

// RecordDropped commits a gap of the kind Dropped for some apps. Any node may call it, also repeatedly.
func RecordDropped(ctx context.Context, log tables.Log, p meter.Period, apps []string, w meter.Watermark) error {
	apps = slices.Sorted(slices.Values(apps))
	scope, err := writeScope(ctx, log, xxhash.Sum64String(strings.Join(apps, " ")), apps)
	if err != nil {
		return err
	}
	g := Gap{Kind: Dropped, FromMs: p.FromMs, ToMs: p.ToMs, Term: w.MeterTerm(w.Term), Scope: scope}
	// Nodes can report the same start with different ends and apps.
	return write(ctx, log, fmt.Sprintf("%s/%d/%x", g.key(), g.ToMs, scope.ID), g)
}

// Dropped returns all gaps of the kind Dropped.
func (c Coverage) Dropped() (list []Gap) {
	corrections := c.Corrections()
	for _, g := range c.gaps {
		if g.Kind == Dropped {
			list = append(list, g.corrected(corrections))
		}
	}
	return list
}

// ReadLosses returns the accepted losses without decoding the rest of the coverage.
func ReadLosses(log tables.Log) []meter.Loss { return decode[meter.Loss](log, lossPrefix) }

// Losses returns the accepted losses. None is ever changed or removed, so their number identifies them. The result must not be modified.
func (c Coverage) Losses() []meter.Loss { return c.losses }
