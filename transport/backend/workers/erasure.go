package workers

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"innkeeper/channel/history"
	"innkeeper/cluster/tables"
	"innkeeper/raftstore/workers"
)

const (
	// erasureSlack covers the jobs that read a message before its deletion has reached the channel's owner.
	erasureSlack = 5 * time.Second
	// keptDeletions bounds the deletions that are remembered for each app, and thus the size of a command.
	keptDeletions = 32
)

// deletion is a row of the table of deletions. An error does not say whose message it quotes, so the client ID is ignored.
type deletion struct {
	version uint64
	channel string // empty selects all
	untilMs int64
}

// deletions is the supervisor's index of the table of deletions. The zero value is empty.
type deletions struct {
	version uint64
	byApp   map[string][]deletion // oldest first
}

// update applies changes of the table, and returns the apps that have new deletions.
func (d *deletions) update(changes tables.Changes) (apps []string) {
	if changes.Complete || d.byApp == nil {
		d.byApp = map[string][]deletion{}
	}
	d.version = changes.Version
	for _, row := range slices.SortedFunc(slices.Values(changes.Written), func(a, b tables.Row) int { return cmp.Compare(a.Version, b.Version) }) {
		var f history.Forgotten
		if json.Unmarshal(row.Value, &f) != nil || f.Purge { // the groups of a deleted app are removed with it
			continue
		}
		list := append(d.byApp[f.App], deletion{row.Version, f.Name, f.UntilMs})
		if len(list) > keptDeletions { // the two oldest become one for all channels
			list[1].channel, list[1].untilMs = "", max(list[0].untilMs, list[1].untilMs)
			list = slices.Delete(list, 0, 1)
		}
		d.byApp[f.App], apps = list, append(apps, f.App)
	}
	return apps
}

// after returns one erasure that covers an app's deletions after a version. Its Version is 0 if there are none.
func (d *deletions) after(app string, version uint64) (e workers.Erasure) {
	for _, one := range d.byApp[app] {
		if one.version > version {
			e.Version, e.UntilMs = one.version, max(e.UntilMs, one.untilMs+erasureSlack.Milliseconds())
			e.Channels = append(e.Channels, one.channel)
		}
	}
	if slices.Contains(e.Channels, "") {
		e.Channels = nil
	}
	return e
}

// dueErasure returns the erasure that a group has yet to apply.
func (s *Service) dueErasure(g *workers.Group) (e workers.Erasure, due bool) {
	e = s.deletions.after(g.App, g.ErasedVersion)
	return e, e.Version != 0
}
