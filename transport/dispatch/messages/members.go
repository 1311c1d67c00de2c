package messages

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/channel/serial"
	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/runner"
	"innkeeper/transport/dispatch/target"
)

// A presence set exists only in memory. If its owner and replicas all stop, its members disappear without a leave, and the target of a presence
// rule would list them forever. CountTable therefore has a row for each channel in which the target believes members to be present. An owner
// whose presence sets began later than a row sends a gap item for its channel, after the events from before the loss.
//
// The row is written after the target has accepted an event, and before the cursor passes that. After a crash in between, the event is read
// again, and is itself evidence of the loss. A target that is down thus causes no rows.

const (
	membersLostReason = "members_lost"
	membersGapPrefix  = "gap-members-"
	// memberScanPause is the time between two scans of an app's rows, per row.
	memberScanPause = 100 * time.Microsecond
)

// memberRow is the value of a row. Its JSON is a stored format.
type memberRow struct {
	Rule    string `json:"rule"`
	Channel string `json:"channel"`
	Since   string `json:"since"` // the host.Change.MembersSince of the members that the target knows; "" if they are known to be lost
}

// isLost reports whether the row is about an earlier presence set than the one that began at a position. The earlier one has the greater
// position if it began under a wrong date, and serials have since returned to the clock.
func (m memberRow) isLost(since string, nowMs int64) bool {
	return m.Since < since || serial.Parse(m.Since).AheadOf(nowMs) && !serial.Parse(since).AheadOf(nowMs)
}

func membersPrefix(app string) string { return app + "/members/" }

func isMemberKey(app, key string) bool { return strings.HasPrefix(key, membersPrefix(app)) }

func (r *rule) memberKey(name string) string {
	return membersPrefix(r.Rule.App) + target.Digest(r.Rule.ID, name)
}

func (r *rule) tracksMembers() bool {
	return r.Rule.Source == dispatch.SourceChannelPresence && r.countStore != nil
}

// memberRow returns the row of a channel. An unreadable one causes a gap item.
func (r *rule) memberRow(name string) (m memberRow, exists bool) {
	row, exists := r.countStore.Log.Row(CountTable, r.memberKey(name))
	if !exists || json.Unmarshal(row.Value, &m) != nil {
		return memberRow{}, exists
	}
	return m, true
}

// memberState is what a task knows about the presence set of its channel.
type memberState struct {
	since string // host.Change.MembersSince
	stale bool   // the target may list members from before that, and has not accepted the gap item
}

func isMembersGap(it *dispatch.Item) bool {
	return it.Name == dispatch.GapName && strings.HasPrefix(it.ID, membersGapPrefix)
}

// isEvent reports whether an item is a publish or stands for one.
func isEvent(it *dispatch.Item) bool { return it.Name != dispatch.GapName || it.Of != "" }

// followsLoss reports whether an item is an event of the current presence set.
func (s *memberState) followsLoss(it *dispatch.Item) bool {
	return isEvent(it) && frame.SerialPosition(it.Serial) > s.since
}

// withMembersGap inserts a gap item between the events of a lost presence set and those of the current one.
func (j *job) withMembersGap(t *task, items []dispatch.Item) ([]dispatch.Item, error) {
	if !j.tracksMembers() {
		return items, nil
	}
	var term host.Change
	j.countStore.Owner().IfOwner(j.Rule.App, t.channel, func(c host.Change) { term = c })
	if term.Epoch != t.epoch {
		return nil, errMoved
	}
	t.members.since = term.MembersSince
	at := slices.IndexFunc(items, func(it dispatch.Item) bool { return t.members.followsLoss(&it) })
	if at < 0 {
		at = len(items)
	}
	row, exists := j.memberRow(t.channel)
	hasEarlierEvents := slices.ContainsFunc(items[:at], func(it dispatch.Item) bool { return isEvent(&it) })
	t.members.stale = hasEarlierEvents || exists && row.isLost(term.MembersSince, j.cfg.Clock.Now().UnixMilli())
	moreMayPrecede := at == len(items) && t.more
	omitted := t.omitGap && at == 0 && len(items) > 0
	if !t.members.stale || moreMayPrecede || omitted {
		return items, nil
	}
	marker := j.session.Sink.Gap(t.channel, term.MembersSince, membersLostReason)
	marker.Rename(membersGapPrefix + term.MembersSince + "-" + target.Digest(t.channel))
	return slices.Insert(items, at, marker), nil
}

// recordMembers updates the rows of the channels whose items are finished. It retries until it succeeds, and returns false if the rule stops
// first. Their cursors must then stay where they are.
func (j *job) recordMembers(items []item) bool {
	if !j.tracksMembers() {
		return true
	}
	var tasks []*task
	for i := range items {
		it, t := items[i].Item, items[i].task
		if isMembersGap(it) || t.members.followsLoss(it) {
			t.members.stale = false
		}
		if t.channel != allChannels && (i == 0 || items[i-1].task != t) {
			tasks = append(tasks, t)
		}
	}
	for concurrently(tasks, j.updateMemberRow) != nil {
		if !runner.Sleep(j.session.Ctx, readRetry) {
			return false
		}
	}
	return true
}

func (j *job) updateMemberRow(t *task) error {
	ctx, cancel := context.WithTimeout(j.session.Ctx, roundTimeout)
	defer cancel()
	log, key := j.countStore.Log, j.memberKey(t.channel)
	row, exists := j.memberRow(t.channel)
	wanted := memberRow{Rule: j.Rule.ID, Channel: t.channel, Since: t.members.since}
	switch {
	case t.members.stale:
		wanted.Since = ""
	case !j.isEmpty(ctx, t):
	case exists: // any leave that the target has not received yet is in the backlog
		_, err := log.Delete(ctx, CountTable, key)
		return err
	default:
		return nil
	}
	if row == wanted {
		return nil
	}
	value, _ := json.Marshal(wanted) // strings always encode
	_, err := log.Put(ctx, tables.Put{Table: CountTable, Key: key, Value: value})
	return err
}

// isEmpty reports whether a channel is known to have no members. The answer of a later owner does not count, because that may have lost them.
func (j *job) isEmpty(ctx context.Context, t *task) (empty bool) {
	r, err := j.cfg.Source.Query(ctx, j.Rule.App, t.channel)
	if readError(r.Refusal, err) != nil || r.Counts[frame.PresenceMembers] > 0 {
		return false
	}
	j.countStore.Owner().IfOwner(j.Rule.App, t.channel, func(c host.Change) { empty = c.Epoch == t.epoch })
	return empty
}

// TermBegan implements host.RuleNotifier. Partitions begin in bursts, which share one look at the apps.
func (e *Engine) TermBegan() {
	e.peaks.current.Store(nil) // it does not cover what the previous owner has stored
	l := e.countStore
	if l == nil || l.termBegan.Swap(true) {
		return
	}
	e.group.Go(func() {
		if !runner.Sleep(e.group.Ctx, roundInterval) {
			return
		}
		l.termBegan.Store(false)
		for id := range e.apps.Range {
			l.wakeForMembers(id.(string))
		}
		l.coverOlderMembers(e.group.Ctx) // remove in 0.13
	})
}

// wakeForMembers starts a round for an app that has rows.
func (l *countStore) wakeForMembers(id string) {
	if l != nil && len(l.Log.Scan(CountTable, tables.Range{Prefix: membersPrefix(id), Limit: 1})) > 0 {
		l.wake(id)
	}
}

// reportLostMembers queues the channels of this node that owe a gap item, because they may never change again. It also deletes the rows
// that have no rule.
func (k *countSync) reportLostMembers(ctx context.Context) error {
	if time.Now().Before(k.nextMemberScan) {
		k.unfinished = true
		return nil
	}
	rows := k.Log.Scan(CountTable, tables.Range{Prefix: membersPrefix(k.id)})
	k.nextMemberScan = time.Now().Add(time.Duration(len(rows)) * memberScanPause)
	var orphans []tables.Row
	for _, row := range rows {
		m, due := decodeMemberRow(row), false
		k.Owner().IfOwner(k.id, m.Channel, func(c host.Change) {
			k.app.mu.Lock()
			defer k.app.mu.Unlock()
			r := k.app.presenceRule(m)
			if r == nil {
				orphans = append(orphans, row)
				return
			}
			queued := !r.queue.upToDate(m.Channel) && r.queue.entries[m.Channel].epoch == c.Epoch
			due = m.isLost(c.MembersSince, k.engine.cfg.Clock.Now().UnixMilli()) && !queued
		})
		if due {
			k.Owner().ReportHistory(k.id, m.Channel)
		}
	}
	return k.removeOrphans(ctx, orphans, func(row tables.Row) (needed bool) {
		k.engine.withApp(k.id, func(a *app) { needed = a.presenceRule(decodeMemberRow(row)) != nil })
		return needed
	})
}

// decodeMemberRow returns a row without a rule if the value is unreadable.
func decodeMemberRow(row tables.Row) (m memberRow) {
	if json.Unmarshal(row.Value, &m) != nil {
		return memberRow{}
	}
	return m
}

// presenceRule returns the rule of a row, or nil if that no longer selects the presence of its channel. a.mu is held.
func (a *app) presenceRule(m memberRow) *rule {
	if r := a.rule(m.Rule); r != nil && r.tracksMembers() && r.watches(channel.SourceHistory, m.Channel) {
		return r
	}
	return nil
}
