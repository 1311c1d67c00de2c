package fsm

// TrimAction is a way to remove events.
type TrimAction uint8

// The ways to remove events.
const (
	TrimNone   TrimAction = iota
	TrimSpill             // move events from the shared log to the backlogs of their apps
	TrimEvict             // fold the largest backlogs
	TrimExpire            // fold the expired events of all backlogs, if there are any
)

// Trim is a decision to remove events.
type Trim struct {
	Action TrimAction
	UpTo   uint64 // the last seq that leaves the shared log

	budget       int // for TrimEvict, as is measure
	measure      measure
	nowMs, ageMs int64 // for TrimExpire
}

// PlanTrim decides how events should be removed now. It runs after each batch of events, so it leaves all expensive work to the methods
// of Trim. expire asks for a check of the age of the backlogs. The shared log is trimmed first, because that loses nothing that a cursor needs.
func (l *EventLog) PlanTrim(limits Limits, nowMs int64, expire bool) Trim {
	u := l.logUsage()
	if upTo := max(limits.spillTo(u), limits.expiredTo(u.shared, nowMs)); upTo >= u.shared.first {
		return Trim{Action: TrimSpill, UpTo: min(upTo, u.shared.first+maxSpill)}
	}
	if budget, m := limits.backlogBudget(u); m != nil {
		return Trim{Action: TrimEvict, budget: budget, measure: m}
	}
	if expire && u.waitingEvents > 0 {
		return Trim{Action: TrimExpire, nowMs: nowMs, ageMs: limits.AgeMs}
	}
	return Trim{}
}

// Backlogs is an immutable view of the events that can be evicted.
type Backlogs struct{ waiting []waitingOf }

// Backlogs returns a view of the backlogs of all apps.
func (l *EventLog) Backlogs() Backlogs { return Backlogs{l.backlogs.allWaiting()} }

// Command returns the command that carries out the decision, or nil if there is nothing to remove. Only TrimEvict and TrimExpire use b.
func (t Trim) Command(b Backlogs) []byte {
	var evictions []appSeq
	switch t.Action {
	case TrimSpill:
		return appendSpill(nil, t.UpTo)
	case TrimEvict:
		evictions = evictLargest(b.waiting, t.budget, t.measure)
	case TrimExpire:
		evictions = evictExpired(b.waiting, t.nowMs, t.ageMs)
	}
	if len(evictions) == 0 {
		return nil
	}
	return appendEvict(nil, evictions)
}
