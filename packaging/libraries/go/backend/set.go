package backend

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Set is the set of occupied channels at one position of the cluster's event log. Save it as a whole, for example as JSON, to continue
// after a restart. The zero Set has not been loaded yet.
type Set struct {
	// Channels maps each occupied channel to the seq of its occupied event.
	Channels map[string]uint64 `json:"channels"`
	// Seq is the position at which Channels is exact, unless Stale is set.
	Seq uint64 `json:"seq"`
	// Stale is set from the moment that events were missed until all differences to a new listing have been reported.
	Stale bool `json:"stale,omitempty"`
	// Cluster identifies the event log. It changes when a backup is restored.
	Cluster string `json:"cluster,omitempty"`
	// Timeline lets a node detect that its log has lost Seq, as after a return to an old disk.
	Timeline string `json:"timeline,omitempty"`
	// Prefix is the WatchConfig.Prefix with which the set was loaded.
	Prefix string `json:"prefix,omitempty"`
}

// Change says that a channel has become occupied or vacant. The two alternate for each channel.
type Change struct {
	Channel  string
	Occupied bool
	// Seq is that of the event. If a listing has shown that the channel was vacated, it is the position of that listing.
	Seq uint64
}

// apply applies the next event, and ignores one that the set already includes. An event that contradicts the set changes nothing.
func (s *Set) apply(e *Event, report func(Change)) error {
	if e.Seq <= s.Seq {
		return nil
	}
	switch since, occupied := s.Channels[e.Channel]; {
	case e.Type != "occupied" && e.Type != "vacated", !strings.HasPrefix(e.Channel, s.Prefix):
		s.Seq = e.Seq
		return nil
	case e.Type == "occupied" && !occupied:
		s.Channels[e.Channel] = e.Seq
	case e.Type == "vacated" && occupied && e.Ends == since:
		delete(s.Channels, e.Channel)
	default:
		return fmt.Errorf("%w: event %d (%s %q) contradicts it", errStale, e.Seq, e.Type, e.Channel)
	}
	s.Seq = e.Seq
	report(Change{Channel: e.Channel, Occupied: e.Type == "occupied", Seq: e.Seq})
	return nil
}

// replace turns the set into a listing, one reported change at a time. A channel with another seq was vacated and occupied again.
func (s *Set) replace(listing Set, report func(Change)) {
	if s.Stale = true; s.Channels == nil {
		s.Channels = map[string]uint64{}
	}
	for _, channel := range bySeq(s.Channels) {
		if listing.Channels[channel] != s.Channels[channel] {
			delete(s.Channels, channel)
			report(Change{Channel: channel, Seq: listing.Seq})
		}
	}
	for _, channel := range bySeq(listing.Channels) {
		if _, known := s.Channels[channel]; !known {
			s.Channels[channel] = listing.Channels[channel]
			report(Change{Channel: channel, Occupied: true, Seq: listing.Channels[channel]})
		}
	}
	*s = listing
}

func bySeq(channels map[string]uint64) []string {
	return slices.SortedFunc(maps.Keys(channels), func(a, b string) int { return cmp.Compare(channels[a], channels[b]) })
}
