package dispatch

import (
	"bytes"
	"context"
	"fmt"

	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
)

// Restores tracks which rules still owe their target a gap marker after a restore or a recovery (guarantee G18). With a nil Log, none does.
type Restores struct{ Log tables.Log }

// Due returns the restore that a rule has to report, if there is one. A rule that was created at run time after it has lost nothing.
func (r Restores) Due(rule *Rule) (restore event.Restore, due bool) {
	if r.Log == nil || rule.Deliver != nil {
		return restore, false
	}
	latest, restored := r.Log.Row(event.RestoreTable, event.RestoreKey)
	if !restored || bytes.Equal(r.Reported(rule).Value, latest.Value) {
		return restore, false
	}
	restore, err := event.DecodeRestore(latest.Value)
	if err != nil || r.createdAfter(rule, restore) {
		return event.Restore{}, false
	}
	return restore, true
}

// OwedRestore returns the row with which a restore notes that it has found a rule whose Since is later than the restore itself. name is
// Rule.Cursor. The row does not apply to a later rule with that name, and Record replaces it.
func OwedRestore(name string, since int64) tables.Put {
	return tables.Put{Table: event.RestoreTable, Key: name, Value: fmt.Appendf(nil, "owed %d", since)}
}

func (r Restores) createdAfter(rule *Rule, restore event.Restore) bool {
	return rule.Since > restore.TimeMs && !bytes.Equal(r.Reported(rule).Value, OwedRestore(rule.Cursor(), rule.Since).Value)
}

// Reported returns the row that Record has written, that of OwedRestore, or the zero value.
func (r Restores) Reported(rule *Rule) tables.Row {
	row, _ := r.Log.Row(event.RestoreTable, rule.Cursor())
	return row
}

// Record commits that a rule's target has accepted the marker.
func (r Restores) Record(ctx context.Context, rule *Rule, restore event.Restore) error {
	_, err := r.Log.Put(ctx, tables.Put{Table: event.RestoreTable, Key: rule.Cursor(), Value: restore.Encode()})
	return err
}

// restoreReason is the reason in the marker of a restore.
const restoreReason = "restore"

// RestoreGap returns the marker for a rule with events of the partition log. Its range is empty, because this log has skipped no event.
func RestoreGap(r event.Restore) Event {
	return Event{Kind: Gap, ID: fmt.Sprintf("%s-gap-%d-%d", r.Timeline, r.Seq+1, r.Seq), From: r.Seq + 1, To: r.Seq}
}

// MarksRestore reports whether an event comes from RestoreGap.
func (e *Event) MarksRestore() bool { return e.Kind == Gap && e.From > e.To }

// RestoreGap encodes the marker for a message or presence rule. The item has no channel.
func (s *Sink) RestoreGap(r event.Restore) Item {
	marker := s.Gap("", "", restoreReason)
	marker.Rename("gap-restore-" + r.Timeline)
	return marker
}
