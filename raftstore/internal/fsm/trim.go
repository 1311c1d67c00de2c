package fsm

// TrimAction is a way to remove events.
type TrimAction uint8

// TrimDelivered and TrimFold apply until events are retained per app, and the others from then on.
const (
	TrimNone      TrimAction = iota
	TrimDelivered            // remove events that every cursor has passed
	TrimFold                 // remove events from the shared log, and fold those that a cursor needs
	TrimSpill                // move events from the shared log to the backlogs of their apps
	TrimEvict                // fold the largest backlogs
	TrimExpire               // fold the expired events of all backlogs, if there are any
)

// Trim is a decision to remove events.
type Trim struct {
	Action TrimAction
	UpTo   uint64 // the last seq that leaves the shared log

	first        uint64 // of the shared log
	full         bool   // the shared log exceeds a limit other than the age
	budget       int    // for TrimEvict, as is measure
	measure      measure
	nowMs, ageMs int64 // for TrimExpire
}

// PlanTrim decides how events should be removed now. It runs after each batch of events, so it leaves all expensive work to the methods
// of Trim. perApp allows the commands of feature level 5, and expire asks for a check of the age of the backlogs.
func (l *EventLog) PlanTrim(limits Limits, nowMs int64, perApp, expire bool) Trim {
	u := l.logUsage()
	if perApp || l.backlogs.active {
		return planPerApp(limits, u, nowMs, expire)
	}
	v := u.shared
	if upTo := limits.foldTo(v, u.sharedBytes, nowMs); upTo >= v.first {
		full := v.last+1-v.first > uint64(limits.MaxEvents) || u.sharedBytes > limits.MaxBytes
		return Trim{Action: TrimFold, UpTo: upTo, first: v.first, full: full}
	}
	keep := uint64(limits.Events)
	least := v.first + keep/16 // the slack keeps commands rare
	if v.last < least+keep || l.hasCursorBelow(least) {
		return Trim{}
	}
	return Trim{Action: TrimDelivered, UpTo: l.cursors.slowest(v.last - keep)}
}

// planPerApp trims the shared log first, because that loses nothing that a cursor needs.
func planPerApp(limits Limits, u logUsage, nowMs int64, expire bool) Trim {
	if upTo := max(limits.spillTo(u), limits.expiredTo(u.shared, nowMs)); upTo >= u.shared.first {
		return Trim{UpTo: upTo, first: u.shared.first}.AsSpill()
	}
	if budget, m := limits.backlogBudget(u); m != nil {
		return Trim{Action: TrimEvict, budget: budget, measure: m}
	}
	if expire && u.waitingEvents > 0 {
		return Trim{Action: TrimExpire, nowMs: nowMs, ageMs: limits.AgeMs}
	}
	return Trim{}
}

// Unfair reports whether a TrimFold would make an app lose events because another app has filled the log.
func (l *EventLog) Unfair(t Trim) bool { return t.full && l.foldHurtsSmallerApp(t.UpTo) }

// AsSpill converts a TrimFold to a TrimSpill, which requires feature level 5.
func (t Trim) AsSpill() Trim { return Trim{Action: TrimSpill, UpTo: min(t.UpTo, t.first+maxSpill)} }

// Backlogs is an immutable view of the events that can be evicted.
type Backlogs struct{ waiting []waitingOf }

// Backlogs returns a view of the backlogs of all apps.
func (l *EventLog) Backlogs() Backlogs { return Backlogs{l.backlogs.allWaiting()} }

// Command returns the command that carries out the decision, or nil if there is nothing to remove. Only TrimEvict and TrimExpire use b.
func (t Trim) Command(b Backlogs) []byte {
	var evictions []appSeq
	switch t.Action {
	case TrimDelivered:
		return appendTrim(nil, t.UpTo)
	case TrimFold:
		return appendFold(nil, t.UpTo)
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
