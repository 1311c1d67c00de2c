package event

import (
	"fmt"
	"math"
	"sort"
)

// Timeline is a range of the event log whose IDs share a prefix. A new one begins whenever the log may have gone back in time, so a seq
// can be reused, but an ID cannot.
type Timeline struct {
	ID   string
	Last uint64 // the seq at which it ended, or OpenEnd
}

// OpenEnd is the end of the current timeline.
const OpenEnd = math.MaxUint64

// Timelines lists the timelines of a log in order, and ends with the current one. It is shared, and must not be modified.
type Timelines []Timeline

// Current returns the ID of the current timeline.
func (t Timelines) Current() string { return t[len(t)-1].ID }

// Of returns the ID of the timeline of an event.
func (t Timelines) Of(seq uint64) string {
	return t[sort.Search(len(t), func(i int) bool { return seq <= t[i].Last })].ID
}

// Includes reports whether the log continues from a position that a reader has reached on a timeline.
func (t Timelines) Includes(id string, seq uint64) bool {
	for _, one := range t {
		if one.ID == id && seq <= one.Last {
			return true
		}
	}
	return false
}

// RestoreTable has the latest Restore under RestoreKey. Under APP/RULE, it has the last one that the rule's target has learned of.
const (
	RestoreTable = "restores"
	RestoreKey   = "latest"
)

// Restore records that a cluster was restored or recovered.
type Restore struct {
	Timeline string // the first one of the new cluster
	Seq      uint64 // of the last event that has survived
	TimeMs   int64
}

// Encode returns the value of its row.
func (r Restore) Encode() []byte { return fmt.Appendf(nil, "%s %d %d", r.Timeline, r.Seq, r.TimeMs) }

// DecodeRestore reverses Encode.
func DecodeRestore(value []byte) (r Restore, err error) {
	_, err = fmt.Sscanf(string(value), "%s %d %d", &r.Timeline, &r.Seq, &r.TimeMs)
	return r, err
}
