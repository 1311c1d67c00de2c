package stored

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"

	"innkeeper/archive"
	"innkeeper/archive/dump"
	"innkeeper/channel"
	"innkeeper/channel/history"
	"innkeeper/cluster/tables"
)

// Selection decides which publishes of a backup belong with a restored partition log, and notes their apps.
type Selection struct {
	labels    Labels
	deletions map[string][]channel.Forgotten // by app
	readable  map[string]bool
}

// NewSelection takes the rows of TableDeletions in the restored log. removing has the incarnation of each app that the log is removing.
func NewSelection(deletions []tables.Row, removing map[string]int) *Selection {
	s := &Selection{labels: ReadLabels(deletions), deletions: map[string][]channel.Forgotten{}, readable: map[string]bool{}}
	for app, incarnation := range removing {
		s.labels[app] = min(s.labels[app], incarnation) // the purge is recorded before the removal ends
	}
	for _, row := range deletions {
		var f channel.Forgotten
		if json.Unmarshal(row.Value, &f) == nil { // ApplyDeletions logs the errors
			s.deletions[f.App] = append(s.deletions[f.App], f)
		}
	}
	return s
}

// skips reports whether a publish is of a later incarnation, which the app in the log must not read.
func (s *Selection) skips(c archive.Channel, e archive.Entry) bool {
	if history.IncarnationOf(e.Data) > s.labels[c.App] {
		return true
	}
	if !s.readable[c.App] {
		left, _ := history.Rewrite(e.Data, deletionsOn(c, s.deletions[c.App])...) // a publish that cannot be decoded is never served
		s.readable[c.App] = left != nil
	}
	return false
}

// Apps returns the app IDs that have restored publishes which no deletion covers, in order.
func (s *Selection) Apps() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.readable)), func(app string) bool { return !s.readable[app] })
}

// Check decodes a backup of messages, and notes their apps, without writing anything.
func (s *Selection) Check(from io.Reader) (dump.Counts, error) {
	var skipped int64
	n, err := dump.Load(from, nil, func(c archive.Channel, e archive.Entry) bool {
		if s.skips(c, e) {
			skipped++
		}
		return true
	})
	return dump.Counts{Channels: n.Channels, Publishes: n.Skipped - skipped, Skipped: skipped}, err
}

// Restore fills the directory of a node that was never started with the messages of a backup. A nil selection restores all of them.
func Restore(from io.Reader, dir string, selection *Selection) (n dump.Counts, err error) {
	s, err := archive.Open(archive.Options{Dir: dir, Kind: kindOf, Appends: archiveAppends, Now: func() int64 { return timeUnknownMs }})
	if err != nil {
		return n, err
	}
	n, err = dump.Load(from, s, func(c archive.Channel, e archive.Entry) bool { return selection != nil && selection.skips(c, e) })
	return n, errors.Join(err, s.Close())
}
