package coverage

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
)

const minuteMs = 60_000

// Writer records the coverage during one term of a leader. It is safe for concurrent use, but calls of Record must not overlap.
type Writer struct {
	Log       tables.Log
	Archive   *meter.Archive
	ClusterID string
	Term      uint64
	Retention meter.Retention
	// FinalMs is the watermark that the term began with, or 0.
	FinalMs int64

	begun bool // the entries for the start of the term are committed

	mu              sync.Mutex
	firstMs, lastMs int64 // of the term's samples
	pending         []Gap
	failures        []meter.Period
}

// Sampled must be called for each sample.
func (w *Writer) Sampled(nowMs int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.firstMs == 0 {
		w.firstMs = nowMs
	} else if nowMs-w.lastMs > minuteMs {
		w.pending = append(w.pending, Gap{Kind: Unobserved, FromMs: w.lastMs, ToMs: nowMs, Term: w.Term})
	}
	w.lastMs = nowMs
}

// Note adds a gap for the next call of Record.
func (w *Writer) Note(g Gap) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending = append(w.pending, g)
}

// Record commits the entries for all samples so far. It must succeed before their intervals are stored or become final.
func (w *Writer) Record(ctx context.Context) error {
	w.mu.Lock()
	firstMs, gaps := w.firstMs, slices.Clone(w.pending)
	w.mu.Unlock()
	if firstMs != 0 && !w.begun {
		if err := w.recordInterruption(ctx, firstMs); err != nil {
			return err
		}
		if err := w.recordRetention(ctx, firstMs); err != nil {
			return err
		}
		w.begun = true
	}
	if err := w.recordFailures(ctx); err != nil {
		return err
	}
	for _, g := range gaps {
		if err := write(ctx, w.Log, g.key(), g); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending = w.pending[len(gaps):]
	return nil
}

// recordInterruption describes the time between the previous leader and the first sample. Restoring and recovering change the cluster's ID.
func (w *Writer) recordInterruption(ctx context.Context, firstMs int64) error {
	row, known := w.Log.Row(Table, clusterKey)
	same := known && string(row.Value) == w.ClusterID
	if !known { // the state may be from a release without Table
		_, known = w.Log.Row(event.RestoreTable, event.RestoreKey)
	}
	gap := Gap{ToMs: firstMs, Term: w.Term}
	switch {
	case known && !same && w.FinalMs == 0:
		gap.Kind, gap.FromMs = Restored, takeSurvey(w.Log, w.Archive, w.Retention).newestMs
	case known && !same:
		gap.Kind, gap.FromMs = Restored, w.FinalMs
	case w.FinalMs > 0 && firstMs > w.FinalMs+2*minuteMs: // the last sample was in the minute after the watermark
		gap.Kind, gap.FromMs = Unobserved, w.FinalMs+minuteMs
	}
	if gap.Kind != "" {
		if err := write(ctx, w.Log, gap.key(), gap); err != nil {
			return err
		}
	}
	if same {
		return nil
	}
	_, err := w.Log.Put(ctx, tables.Put{Table: Table, Key: clusterKey, Value: []byte(w.ClusterID)})
	return err
}

func (w *Writer) recordRetention(ctx context.Context, firstMs int64) error {
	recorded := Read(w.Log)
	stored := sync.OnceValue(func() *survey { return takeSurvey(w.Log, w.Archive, w.Retention) })
	for u := range meter.Month + 1 {
		next, current := lifetime{Unit: u, FromMs: u.Start(w.FinalMs), KeptMs: w.Retention[u].Milliseconds()}, recorded.current(u)
		var changes []lifetime
		if len(current) == 0 {
			changes = stored().lifetimes(ctx, u, firstMs)
			if err := ctx.Err(); err != nil { // the survey is incomplete
				return err
			}
		} else {
			changes = replace(current, next, max(firstMs, w.FinalMs))
		}
		for _, l := range changes {
			if err := write(ctx, w.Log, l.key(), l); err != nil {
				return err
			}
		}
	}
	return nil
}

// replace returns the entries that make next the only current lifetime. After each of them, at least one is current.
func replace(current []lifetime, next lifetime, nowMs int64) (changes []lifetime) {
	next.FromMs = max(next.FromMs, current[0].FromMs)
	if !slices.ContainsFunc(current, func(l lifetime) bool { return l.KeptMs == next.KeptMs }) {
		changes = append(changes, next)
	}
	for _, l := range current {
		if l.KeptMs != next.KeptMs {
			l.ToMs = nowMs
			changes = append(changes, l)
		}
	}
	return changes
}

// write uses compare-and-swap, so that a delayed write of a former leader cannot replace the entry of its successor.
func write(ctx context.Context, log tables.Log, key string, entry any) error {
	return writeUntil(ctx, log, key, entry, 0)
}

func writeUntil(ctx context.Context, log tables.Log, key string, entry any, expireMs int64) error {
	value, _ := json.Marshal(entry) // plain data
	row, _ := log.Row(Table, key)
	_, err := log.Swap(ctx, tables.Put{Table: Table, Key: key, Value: value, ExpireMs: expireMs}, row.Version, false)
	return err
}
