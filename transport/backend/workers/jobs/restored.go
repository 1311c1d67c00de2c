package jobs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"innkeeper/channel/serial"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
)

// reasonRestored is the reason for the failure of a question that was open in a backup.
const reasonRestored = "restored"

// failRestored ends the questions that were open in the backup of a restored cluster. They are not answered, because the old cluster may
// have done that, with side effects and under other idempotency keys. Each failure records the position, so a repeated call continues.
// opening is the ID of the job's first write.
func (a *API) failRestored(ctx context.Context, id *auth.Identity, opening string) *errcode.Error {
	job := id.Assignment()
	restored := job.Restored
	at, latest, err := a.readPosition(ctx, id.App, job.Group, job.Channel, restored.FromMs)
	if err != nil {
		return explain(err)
	}
	last, err := a.lastOfBackup(ctx, id.App, job.Channel, latest, restored.UntilMs)
	if err != nil {
		return explain(err)
	}
	until, err := a.pastMisdated(ctx, id.App, job.Channel, latest, serial.Max(serial.Point(restored.UntilMs-1), serial.Parse(last)))
	if err != nil {
		return explain(err)
	}
	if at.afterMs() > until.UnixMs() {
		return nil
	}
	if last != "" || at.afterMs() < restored.FromMs {
		at, err = a.raised(ctx, id.App, job.Channel, latest, at, restored.FromMs)
	}
	if err != nil {
		return explain(err)
	}
	open := at.Question
	for m, err := range a.offered(ctx, id.App, job.Group, job.Channel, at.After, until) {
		if err != nil {
			return explain(err)
		}
		isQuestion := m.serial == open || slices.Contains(restored.Names, m.Name) && !isRemoved(m.Message)
		if !isQuestion {
			continue
		}
		if m.serial != open {
			at.Attempts, at.Draft = 0, ""
		}
		at.Question, at.Origin = m.serial, m.origin
		if err := a.failQuestion(ctx, id, opening, at, m.Name); err != nil {
			return err
		}
		at = position{After: m.serial}
	}
	return nil
}

// failQuestion closes the draft of a position, and acknowledges its question with a failure.
func (a *API) failQuestion(ctx context.Context, id *auth.Identity, opening string, at position, name string) *errcode.Error {
	if at.Draft != "" {
		if err := a.notify(ctx, id, opening, write{Op: opInterrupt, Position: at}); err != nil {
			return err
		}
		at.Draft = ""
	}
	data, _ := json.Marshal(map[string]string{"question": at.Question, "reason": reasonRestored}) // strings always encode
	return a.notify(ctx, id, opening, write{Op: opFail, Position: at, content: content{cmp.Or(name, "message") + ".failed", new(string(data)), "json"}})
}

// notify returns only the errors after which a worker repeats its write. A notice that is refused, for example by a hook, must not block
// the channel. A delayed copy of the opening can run beside its retry, so both give a notice the same ID.
func (a *API) notify(ctx context.Context, id *auth.Identity, opening string, w write) *errcode.Error {
	w.ID = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendln(nil, opening, w.Op, w.Position.Question)))
	_, err := a.publish(ctx, id, &w)
	if err != nil && !w.isFinal(err) {
		return err
	}
	return nil
}
