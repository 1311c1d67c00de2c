package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"innkeeper/channel/event"
	"innkeeper/cluster/wire"
)

const (
	// TimelineLength is the length of a timeline's ID, which is the prefix of event IDs.
	TimelineLength = 8
	// keptTimelines is how many timelines with events are remembered after their events have expired. Receivers still have those IDs.
	keptTimelines = 1000
	// keptEmptyTimelines is for how many starts a timeline without events is remembered. Only idle watchers refer to it.
	keptEmptyTimelines = 16
)

// timelineStart is the body of cmdTimeline.
type timelineStart struct {
	id     string
	timeMs int64
}

// EncodeTimeline returns the command that begins a timeline. id must be random. Its result is a TableResult.
func EncodeTimeline(id string, timeMs int64) []byte {
	return binary.AppendVarint(wire.AppendBytes(cmdTimeline.head(nil), id), timeMs)
}

func decodeTimeline(body []byte) (timelineStart, error) {
	d := wire.Reader{Rest: body}
	c := timelineStart{d.String(TimelineLength), d.Varint()}
	if d.Err == nil && c.id == "" {
		return c, errors.New("the timeline has no ID")
	}
	return c, d.End()
}

// firstTimeline returns the ID of a cluster's first timeline.
func firstTimeline(clusterID string) string { return clusterID[:min(TimelineLength, len(clusterID))] }

// Timelines returns the timelines of the log. Until the first cmdTimeline, each cluster has one, as in releases below level 7.
func (s *State) Timelines() event.Timelines { return s.eventIDs().all() }

// beginTimeline ends the current timeline at the newest event, and forgets those that are no longer needed.
func (s *State) beginTimeline(id string) {
	all := slices.Clone(s.Timelines())
	all[len(all)-1].Last = s.events.shared.last
	var kept event.Timelines
	for i, t := range all {
		// The marker of a restore names the first timeline of the cluster, which has no events.
		if i == 0 || t.ID == firstTimeline(s.clusterID) || t.Last > all[i-1].Last || len(all)-i <= keptEmptyTimelines {
			kept = append(kept, t)
		}
	}
	for oldest := s.events.oldestSeq(); len(kept) > keptTimelines && kept[0].Last < oldest; {
		kept = kept[1:]
	}
	s.timelines = append(kept, event.Timeline{ID: id, Last: event.OpenEnd})
}

// oldestSeq returns a lower bound of the seqs of all retained events.
func (l *EventLog) oldestSeq() uint64 {
	oldest := l.shared.first
	first := func(e *rawEvent, _ []byte) bool {
		oldest = min(oldest, e.seq)
		return false
	}
	l.fold.walk(0, first)
	for _, b := range l.backlogs.byApp { // a minimum does not depend on the order
		b.folded.walk(0, first)
		b.waiting.walk(0, first)
	}
	return oldest
}

func (s *State) appendTimelines(dst []byte) []byte {
	for _, t := range s.timelines {
		dst = binary.AppendUvarint(wire.AppendBytes(dst, t.ID), t.Last)
	}
	return dst
}

func (s *State) loadTimelines(b []byte) error {
	d := wire.Reader{Rest: b}
	var last uint64
	for len(d.Rest) > 0 && d.Err == nil {
		t := event.Timeline{ID: d.String(TimelineLength), Last: d.Uvarint()}
		s.timelines, last = append(s.timelines, t), t.Last
	}
	if d.Err == nil && last != event.OpenEnd {
		return fmt.Errorf("the current timeline ends at %d", last)
	}
	return d.Err
}

// formerCluster is a cluster whose log this one was restored from.
type formerCluster struct {
	id   string
	last uint64 // seq of its last event
}

// eventIDs generates the IDs of events. An ID names the timeline of its event, so it stays the same after a restart or a restore.
type eventIDs struct {
	clusterID string
	former    []formerCluster // in order; never changed
	timelines event.Timelines // replaces the other fields unless it is nil
}

func (s *State) eventIDs() eventIDs { return eventIDs{s.clusterID, s.former, s.timelines} }

func (i eventIDs) all() (all event.Timelines) {
	if i.timelines != nil {
		return i.timelines
	}
	for _, f := range i.former {
		all = append(all, event.Timeline{ID: firstTimeline(f.id), Last: f.last})
	}
	return append(all, event.Timeline{ID: firstTimeline(i.clusterID), Last: event.OpenEnd})
}

func (i eventIDs) prefix(seq uint64) string {
	if i.timelines != nil {
		return i.timelines.Of(seq)
	}
	for _, f := range i.former {
		if seq <= f.last {
			return firstTimeline(f.id)
		}
	}
	return firstTimeline(i.clusterID)
}

func (i eventIDs) of(seq uint64) string { return i.prefix(seq) + "-" + strconv.FormatUint(seq, 10) }
