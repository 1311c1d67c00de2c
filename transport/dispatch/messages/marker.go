package messages

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/event"
	"innkeeper/channel/host"
	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch"
)

// An occupancy rule that has missed counts sends one gap marker for all channels, after which its receiver forgets them. The node that sends
// the marker records its acceptance, and every node then repeats the counts of its channels. The counts therefore follow the marker.
//
// After a restore, message and presence rules send such a marker too. dispatch.Restores records it. They also send one if they were
// disabled for longer than their messages wait.

// allChannels is the name under which a marker is queued. No channel has it, but it has an owner as they do.
const allChannels = ""

// markerInterval is the least time between a marker and one for further losses, because each repeats all counts.
const markerInterval = 10 * time.Minute

// markerRow is the stored state of a rule's markers. A rule without a row has the zero value.
type markerRow struct {
	Losses     uint64 `json:"losses,omitempty"`   // how often counts were dropped
	Reported   uint64 `json:"reported,omitempty"` // the Losses that the last marker has reported
	Resumed    int64  `json:"resumed,omitempty"`  // the dispatch.Rule.Resumed that the last marker has reported
	AcceptedMs int64  `json:"accepted,omitempty"` // of the last marker
}

// marker is what this node knows about a rule's markers.
type marker struct {
	accepted   bool   // and not recorded yet
	losses     uint64 // of the row when the marker was queued
	repeatedMs int64  // the AcceptedMs after which this node has repeated its counts

	membersLost bool // the queued marker of a presence rule follows an upgrade; see oldermembers.go

	restore         event.Restore // that the queued marker reports, or the zero value
	repeatedRestore uint64        // the version of dispatch.Restores.Reported after which this node has repeated its counts
}

func (l *countStore) restores() dispatch.Restores { return dispatch.Restores{Log: l.Log} }

// mayOweMarker reports whether one of the rules has to report a restore, or may have to report that it was disabled for too long.
func (l *countStore) mayOweMarker(rules []*rule) bool {
	return l != nil && slices.ContainsFunc(rules, func(r *rule) bool {
		_, due := l.restores().Due(&r.Rule)
		return due || r.source == channel.SourceHistory && r.Rule.Resumed != 0
	})
}

// RestoresChanged must receive the changes of event.RestoreTable.
func (e *Engine) RestoresChanged(changes tables.Changes) {
	for _, row := range changes.Written {
		if id, _, ofRule := strings.Cut(row.Key, "/"); ofRule {
			e.withApp(id, func(*app) { e.countStore.wake(id) })
			continue
		}
		for id := range e.apps.Range {
			e.countStore.wake(id.(string))
		}
	}
}

// needsMarker reports whether an occupancy rule was given other channels in the configuration file, which does not change Resumed.
func needsMarker(before, after *dispatch.Rule) bool {
	if after.Source != dispatch.SourceChannelOccupancy || after.Resumed > before.Resumed || after.Channels == nil {
		return false
	}
	return before.Channels == nil || before.Channels.String() != after.Channels.String()
}

func (k *countSync) markerPrefix() string { return k.id + "/marker/" }

func (k *countSync) readMarker(r *rule) (m markerRow, version uint64) {
	row, exists := k.Log.Row(CountTable, k.markerPrefix()+r.Rule.ID)
	if exists && json.Unmarshal(row.Value, &m) != nil {
		m = markerRow{Losses: 1}
	}
	return m, row.Version
}

func (k *countSync) writeMarker(ctx context.Context, r *rule, m markerRow, was uint64) error {
	value, _ := json.Marshal(m) // numbers always encode
	_, err := k.Log.Swap(ctx, tables.Put{Table: CountTable, Key: k.markerPrefix() + r.Rule.ID, Value: value}, was, false)
	return err
}

func (k *countSync) rules() (rules []*rule) {
	k.app.locked(func() { rules = slices.DeleteFunc(slices.Clone(k.app.rules), (*rule).isDisabled) })
	return rules
}

func (k *countSync) occupancyRules() []*rule {
	return slices.DeleteFunc(k.rules(), func(r *rule) bool { return r.source != channel.SourceOccupancy })
}

// recordLosses moves queue.lost of each rule to its row.
func (k *countSync) recordLosses(ctx context.Context) error {
	for _, r := range k.occupancyRules() {
		var lost bool
		k.app.locked(func() { lost, r.queue.lost = r.queue.lost, false })
		k.unfinished = k.unfinished || lost
		if !lost {
			continue
		}
		if err := k.recordLoss(ctx, r); err != nil {
			k.app.locked(func() { r.queue.lost = true })
			return err
		}
	}
	return nil
}

// recordLoss makes a marker due.
func (k *countSync) recordLoss(ctx context.Context, r *rule) error {
	m, version := k.readMarker(r)
	m.Losses++
	return k.writeMarker(ctx, r, m, version)
}

// sendMarkers advances the markers of the app's rules, and deletes the rows of former rules.
func (k *countSync) sendMarkers(ctx context.Context) (err error) {
	for _, r := range k.rules() {
		err = errors.Join(err, k.sendMarker(ctx, r))
	}
	needed := func(row tables.Row) (found bool) {
		k.engine.withApp(k.id, func(a *app) { found = a.rule(strings.TrimPrefix(row.Key, k.markerPrefix())) != nil })
		return found
	}
	orphans, owner := slices.DeleteFunc(k.Log.Scan(CountTable, tables.Range{Prefix: k.markerPrefix()}), needed), false
	if len(orphans) > 0 {
		k.unfinished = k.unfinished || !k.engine.keeps(k.id)
		k.Owner().IfOwner(k.id, allChannels, func(host.Change) { owner = true })
	}
	if !owner {
		return err
	}
	return errors.Join(err, k.removeOrphans(ctx, orphans, needed))
}

func (k *countSync) sendMarker(ctx context.Context, r *rule) error {
	m, version := k.readMarker(r)
	var local marker
	counts, reported := r.source == channel.SourceOccupancy, k.restores().Reported(&r.Rule).Version
	k.app.locked(func() { local, r.marker.repeatedMs, r.marker.repeatedRestore = r.marker, m.AcceptedMs, reported })
	if counts && (local.repeatedMs != m.AcceptedMs || local.repeatedRestore != reported) {
		k.Owner().RepeatCounts(k.id)
	}
	nowMs, resumed := k.engine.cfg.Clock.Now().UnixMilli(), r.Rule.Resumed > m.Resumed
	lost := (counts || r.tracksMembers()) && m.Losses > m.Reported
	restore, restored := k.restores().Due(&r.Rule)
	k.unfinished = k.unfinished || resumed || lost || restored
	switch {
	case local.accepted && local.restore != event.Restore{}:
		if err := k.restores().Record(ctx, &r.Rule, local.restore); err != nil {
			return err
		}
		k.app.locked(func() { r.marker.accepted, r.marker.restore = resumed || lost, event.Restore{} }) // the next round records those
	case local.accepted:
		next := markerRow{Losses: m.Losses, Reported: min(max(m.Reported, local.losses), m.Losses), Resumed: max(m.Resumed, r.Rule.Resumed), AcceptedMs: max(nowMs, m.AcceptedMs+1)}
		if err := k.writeMarker(ctx, r, next, version); err != nil {
			return err
		}
		k.app.locked(func() { r.marker.accepted = false })
	case restored, resumed, lost && nowMs-m.AcceptedMs >= markerInterval.Milliseconds():
		k.Owner().IfOwner(k.id, allChannels, func(c host.Change) {
			k.app.mu.Lock()
			defer k.app.mu.Unlock()
			if !r.marker.accepted && r.queue.upToDate(allChannels) {
				r.marker.losses, r.marker.restore, c.MayBeInFlight = m.Losses, restore, true
				r.marker.membersLost = lost && !resumed
				r.queue.add(time.Now(), &c)
				r.Wake()
			}
		})
	}
	return nil
}
