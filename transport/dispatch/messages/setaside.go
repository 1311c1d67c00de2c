package messages

import (
	"context"
	"time"

	"innkeeper/channel"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/deadletter"
	"innkeeper/transport/dispatch/internal/health"
)

// This file has the part of a job that lets a channel pass a message. A stored message first gets a dead letter. The next read, on whichever
// node owns the channel then, finds that letter and puts a gap item in the message's place.

// gapReasons has the reason that a gap item gives.
var gapReasons = map[deadletter.Reason]string{
	deadletter.Rejected: "rejected by the target",
	deadletter.TooLarge: "too large: the target answered 413",
	deadletter.Skipped:  "skipped by an operator",
}

func reasonOf(err error) deadletter.Reason {
	if health.TooLarge(err) {
		return deadletter.TooLarge
	}
	return deadletter.Rejected
}

// passesMessage applies the verdict on a message that has failed in a request of its own. It reports whether the channel can continue.
func (j *job) passesMessage() bool {
	it, t := j.waiting[0], j.waiting[0].task
	if j.failed.Divisible || j.source != channel.SourceHistory || it.Name == dispatch.GapName {
		return false
	}
	var retention time.Duration
	if j.cfg.Keeps != nil {
		retention = j.cfg.Keeps(j.Rule.App, t.channel)
	}
	now := time.Now()
	published := now.Add(time.UnixMilli(it.TimestampMs).Sub(j.cfg.Clock.Now())) // by the local clock
	if expiry := published.Add(retention + time.Millisecond); expiry.After(now) {
		t.retryBy = expiry // the messages after it expire next
	}
	if needsSplit(it.Item, j.err, t.failures) {
		t.split = it.Serial
	}
	if it.Count > 1 || !health.RejectsContent(j.err) {
		return false
	}
	t.invalid.rejected(now, it.ID, j.err)
	due := t.invalid.abandonAt(published, retention)
	if t.onDisk {
		due = t.invalid.setAsideAt(published, j.err)
	}
	switch {
	case now.Before(due):
		t.retryBy = due
		return false
	case t.onDisk:
		return j.setAside(t, it.Item)
	}
	return j.abandon(it)
}

// setAside reports whether it has stored a dead letter for a message. Otherwise the message keeps waiting, and its error says why.
func (j *job) setAside(t *task, it *dispatch.Item) bool {
	if j.cfg.Letters == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(j.session.Ctx, roundTimeout)
	defer cancel()
	response := deadletter.NewResponse(j.err.Error(), j.cfg.Clock.Now(), j.deletions)
	letter := j.newLetter(t.channel, it.Serial, it.ID, reasonOf(j.err), response)
	if err := j.cfg.Letters.Add(ctx, letter); err != nil {
		j.err = &stillWaiting{failure: j.err, obstacle: err}
		return false
	}
	j.Warn("message set aside as a dead letter because the target rejects it; see innkeeper rules dead-letters",
		"channel", t.channel, "message", it.ID, "reason", letter.Reason, "err", j.err)
	return true
}

// stillWaiting is the failure of a message that should have been set aside. It is classified like the target's response.
type stillWaiting struct{ failure, obstacle error }

func (e *stillWaiting) Unwrap() error { return e.failure }

func (e *stillWaiting) Error() string {
	return "the message waits instead of becoming a dead letter: " + e.obstacle.Error() + "; " + e.failure.Error()
}

func (r *rule) newLetter(name, serial, id string, reason deadletter.Reason, response deadletter.Response) deadletter.Letter {
	return deadletter.Letter{
		App: r.Rule.App, Rule: r.Rule.ID, Source: r.Rule.Source, Channel: name, Serial: serial, Item: id,
		Reason: reason, SetAsideMs: r.cfg.Clock.Now().UnixMilli(), Response: response,
	}
}

// isOf reports whether a letter belongs to a rule. A rule whose source has changed is another rule.
func isOf(l *deadletter.Letter, r *dispatch.Rule) bool { return l.Rule == r.ID && l.Source == r.Source }

// abandon sends a gap item in place of a rejected message that is only in memory, and reports whether the target has accepted that.
func (j *job) abandon(it item) bool {
	t := it.task
	it.Item = new(j.gapFor(t, it.Item, reasonOf(j.err)))
	r, err := j.request([]item{it}, false)
	if err != nil {
		return false
	}
	j.CountLost(1)
	j.Warn("message discarded because the target rejects it and its channel is only in memory", "channel", t.channel, "message", it.Of, "err", j.err)
	j.accepted, t.rejected = append(j.accepted, r), 0
	j.itemsAccepted([]item{it})
	return true
}

// replacePassed puts gap items in place of the messages that have a dead letter or that an operator has skipped.
func (j *job) replacePassed(t *task, items []dispatch.Item) {
	for i := range items {
		it := &items[i]
		letter, found := j.letterOf(t.channel, it)
		switch {
		case it.Name == dispatch.GapName:
		case found:
			*it = j.gapFor(t, it, letter.Reason)
		case t.skipped != "" && (t.skipped == it.ID || t.skipped == gapID(it.ID)):
			*it = j.gapFor(t, it, deadletter.Skipped)
		}
		if t.skipped != "" && t.skipped == it.ID { // it is a gap item by now
			it.Omit = true
		}
	}
}

// letterOf returns the rule's dead letter for an item. Every publish passes here, so it must not list the letters of the channel.
func (j *job) letterOf(name string, it *dispatch.Item) (_ deadletter.Letter, found bool) {
	if j.cfg.Letters == nil {
		return deadletter.Letter{}, false
	}
	return j.cfg.Letters.Find(deadletter.Letter{App: j.Rule.App, Rule: j.Rule.ID, Source: j.Rule.Source, Channel: name, Serial: it.Serial, Item: it.ID})
}

// gapID returns the ID of the gap item that replaces an item.
func gapID(item string) string { return "gap-" + item }

// gapFor returns the gap item that replaces one message.
func (j *job) gapFor(t *task, it *dispatch.Item, reason deadletter.Reason) dispatch.Item {
	marker := j.session.Sink.Gap(t.channel, t.cursor, gapReasons[reason])
	marker.Rename(gapID(it.ID))
	marker.Serial, marker.Of = it.Serial, it.ID
	return marker
}

// dropsReplacement decides whether the next attempt leaves out a rejected gap item that replaces one message. The channel would otherwise
// wait for an item that the receiver does not know. No message is lost by that.
func (j *job) dropsReplacement() bool {
	it, t := &j.waiting[0], j.waiting[0].task
	if j.failed.Divisible || it.Of == "" || !j.rejectsItemOf(t) {
		return false
	}
	t.dropped = it.ID
	return true
}
