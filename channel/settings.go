package channel

import (
	"time"

	"innkeeper/channel/history"
	"innkeeper/channel/occupancy"
)

// Settings is the configuration of one channel.
type Settings struct {
	VacateDelay           time.Duration // how long the channel must be empty before vacated is proposed
	IdleClose             time.Duration // how long it stays open without attachments or publishes
	OccupancyInterval     time.Duration // how long changed counts may wait, unless they cross zero
	Meta                  bool          // a metachannel causes no events and is not metered
	Taps                  Taps          // what rules watch
	Lifecycle             bool          // the log records when the channel opens and closes
	MemberEvents          bool          // the log records which users are present; see occupancy.Members
	RegionEvents          bool          // the log records in which regions the channel is active; it needs Lifecycle
	ClosedWaits           bool          // closed waits until the occupancy rules have accepted the final counts
	OccupiedByConnections bool          // any attachment occupies; otherwise only subscribers do
	Retention             time.Duration // how long publishes and their IDs are retained; 0 retains none
	Known                 time.Duration // how long the IDs of connections' publishes are retained, if that is longer
	MembersMax            int           // of the presence set; 0 is no limit
	MessageRate           int           // messages published per second; 0 is no limit
	Mutable               bool          // messages may be changed and annotated
	Persist               Persist       // publishes are kept on disk as well
	Stream                Stream        // messages get offsets, and the latest ones are kept; it needs a Retention above 0

	// A namespace or a limit has set VacateDelay or MembersMax, so a dialect's default does not replace it.
	VacateDelaySet, MembersMaxSet bool
}

// IDRetention returns how long the IDs of connections' publishes are retained.
func (s *Settings) IDRetention() time.Duration { return max(s.Retention, s.Known) }

// Profile is shared by all channels with the same settings. Series ends every serial that their host assigns.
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

// Taps is the set of things that rules watch in a channel.
type Taps uint8

// The things that rules can watch.
const (
	TapHistory   Taps = 1 << iota // publishes and presence events
	TapOccupancy                  // counts
)
