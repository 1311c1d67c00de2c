package quota

import (
	"context"
	"maps"
	"sync"
	"time"

	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/limits"
)

// Meter is the source of the usage that monthly limits apply to.
type Meter interface {
	// Running returns the counters of a series in the current interval of a unit, which began at startMs.
	Running(series string, u meter.Unit, startMs int64) meter.Counters
	// Closed returns the committed counters of a series in a past period.
	Closed(ctx context.Context, series string, p meter.Period) (meter.Counters, error)
	// Epoch changes when the past counters of a series must be read again. They are final up to finalMs.
	Epoch(series string) (epoch string, finalMs int64)
}

// unusedFor is how long the past usage of a scope is cached after its last use.
const unusedFor = time.Hour

// cycles measures scopes over the billing cycles of their accounts. It is safe for concurrent use.
type cycles struct {
	c *Config

	mu   sync.Mutex
	past map[string]pastUsage // by series
}

// pastUsage is the final usage from the start of a cycle.
type pastUsage struct {
	epoch    string
	period   meter.Period
	counters meter.Counters
	used     time.Time
}

// nowMs returns the time that the meter uses.
func (cs *cycles) nowMs() int64 { return cs.c.Clock.Earliest().UnixMilli() }

// start returns when a scope's current quota began. An app follows the account to which it belongs now.
func (cs *cycles) start(scope limits.Scope, nowMs int64) int64 {
	account := scope.ID()
	if app, ok := scope.App(); ok {
		account = cs.c.AccountOf(app)
	}
	record, _, _ := accounts.Read(cs.c.Log, account) // a row that cannot be decoded has no settings
	return record.Schedule().At(nowMs).FromMs
}

// used returns the usage of a limit since the start of its cycle. It only adds, so intervals that are missing never block a customer.
// After an error, the result is a lower bound.
func (cs *cycles) used(ctx context.Context, k limits.Key, startMs, nowMs int64) (int64, error) {
	series := meter.AccountSeries(k.Scope.ID())
	if app, ok := k.Scope.App(); ok {
		series = meter.AppSeries(app)
	}
	unit := meter.Month // the longest one whose current interval lies within the cycle
	for unit > meter.Minute && unit.Start(nowMs) < startMs {
		unit--
	}
	past, err := cs.closed(ctx, series, meter.Period{FromMs: startMs, ToMs: unit.Start(nowMs)})
	running := cs.c.Meter().Running(series, unit, unit.Start(nowMs))
	if k.Name == limits.MonthlyBytes {
		return int64(past.Bytes() + running.Bytes()), err
	}
	return int64(past.Messages() + running.Messages()), err
}

// closed returns the usage in a past period. It reads only the part that is not cached.
func (cs *cycles) closed(ctx context.Context, series string, p meter.Period) (meter.Counters, error) {
	if p.Empty() {
		return meter.Counters{}, nil
	}
	epoch, finalMs := cs.c.Meter().Epoch(series)
	cs.mu.Lock()
	known := cs.past[series]
	cs.mu.Unlock()
	isPrefix := known.epoch == epoch && known.period.FromMs == p.FromMs && known.period.ToMs <= p.ToMs
	if !isPrefix {
		known = pastUsage{epoch: epoch, period: meter.Period{FromMs: p.FromMs, ToMs: p.FromMs}}
	}
	if rest := (meter.Period{FromMs: known.period.ToMs, ToMs: p.ToMs}); !rest.Empty() {
		more, err := cs.c.Meter().Closed(ctx, series, rest)
		if err != nil {
			return known.counters, err
		}
		for i, n := range more {
			known.counters[i] += n
		}
	}
	if p.ToMs <= finalMs {
		known.period, known.used = p, time.Now()
		cs.mu.Lock()
		cs.past[series] = known
		cs.mu.Unlock()
	}
	return known.counters, nil
}

// forgetUnused drops the cached usage of scopes that were deleted, or that this node no longer examines.
func (cs *cycles) forgetUnused() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	maps.DeleteFunc(cs.past, func(_ string, p pastUsage) bool { return time.Since(p.used) > unusedFor })
}
