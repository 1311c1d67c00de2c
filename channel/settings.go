package channel

import (
	"time"

	"innkeeper/channel/history"
	"innkeeper/channel/occupancy"
)

// Settings is what may differ from channel to channel.
type Settings struct {
	VacateDelay           time.Duration // empty for this long before vacated is proposed
	IdleClose             time.Duration // unattached and unused for this long before the channel closes
	OccupancyInterval     time.Duration // occupancy events that cross no zero wait at most this long
	Meta                  bool          // a metachannel: nobody is told that it is open or occupied, and it is not counted
	Taps                  Taps          // what a Tap is told of
	Lifecycle             bool          // the log learns when the channel opens and closes
	MemberEvents          bool          // the log records which users are present; see memberTracker
	RegionEvents          bool          // the log records in which regions the channel is active; it needs Lifecycle
	ClosedWaits           bool          // it learns of closing only when the last counts have been told
	OccupiedByConnections bool          // any attachment occupies; otherwise only subscribers do
	Retention             time.Duration // publishes are kept and known again for this long; 0 keeps none
	Known                 time.Duration // those of connections are known again for this long, if that is longer
	MembersMax            int           // of the presence set; 0 is no limit
	MessageRate           int           // messages published per second; 0 is no limit
	Mutable               bool          // messages may be changed and annotated
	Persist               Persist       // publishes are kept on disk as well
	Stream                Stream        // messages get offsets, and the latest ones are kept; it needs a Retention above 0

	// A namespace or a limit has set VacateDelay or MembersMax, so a dialect's default does not replace it.
	VacateDelaySet, MembersMaxSet bool
}

// IDRetention is for how long a connection's publish is known again.
func (s *Settings) IDRetention() time.Duration { return max(s.Retention, s.Known) }

// Profile is what many channels share: their settings and the host's series of serials.
type Profile struct {
	Settings
	Series string
}

func (s *Settings) occupancyConfig() occupancy.Config {
	return occupancy.Config{
		VacateDelay: s.VacateDelay, IdleClose: s.IdleClose, NotifyInterval: s.OccupancyInterval, Meta: s.Meta,
		ByConnections: s.OccupiedByConnections, Lifecycle: s.Lifecycle, MemberEvents: s.MemberEvents, RegionEvents: s.RegionEvents,
	}
}

func (s *Settings) occupancyEnv(now *Moment) occupancy.Env {
	return occupancy.Env{Config: s.occupancyConfig(), Time: now.time(), Outage: now.Outage, Regions: now.Regions}
}

// HistoryConfig returns the settings that concern the history, without the channel's name and the series.
func (s *Settings) HistoryConfig() history.Config {
	return history.Config{Retention: s.Retention, IDRetention: s.IDRetention(), Mutable: s.Mutable, Persist: s.Persist, Stream: s.Stream}
}

// Taps are what the settings of a channel want told to a Tap.
type Taps uint8

// The things a Tap is told of.
const (
	TapHistory   Taps = 1 << iota // what is published, presence included
	TapOccupancy                  // counts
)
