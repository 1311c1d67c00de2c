package channel

import (
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/presence"
	"innkeeper/channel/serial"
)

// replica is the content of a copy of a partition's history. Package replication tracks which term it belongs to and whether it is complete.
// Guarded by the partition's lock.
type replica struct {
	stores     bool  // some channels are persisted
	outdated   bool  // a later term has served, and its history is lost
	since      Stamp // no publish after this stamp is missing
	floor      Stamp // above all serials given
	begun      Stamp // floor when the replica began
	channels   map[replicaKey]*copied
	accounting *Accounting // nil while the replica is not charged
}

type replicaKey struct{ app, name string }

type copied struct {
	history   // all of it shown
	since     Stamp
	retention time.Duration // as of Settings
	known     time.Duration // likewise: of ids
	present   presence.Set  // its members alone
	told      Stamp         // what was told to a Tap
	outdated  bool          // as in replica
	stored    bool          // this node's disk has all of it
	charged   footprint
}

func newReplica(since, floor Stamp) *replica {
	return &replica{since: since, floor: floor, begun: floor, channels: make(map[replicaKey]*copied)}
}

// age is how long ago an old publish was made. The clocks of nodes differ, and a message must not be dropped early: it is the shorter
// of what this node's clock says and what the sender's does, which is in the serials it has given.
func (r *replica) age(d *frame.Delivery, stamp Stamp, unixMs int64) time.Duration {
	return time.Duration(max(min(unixMs-d.TimeMs, r.floor.UnixMs()-stamp.UnixMs()), 0)) * time.Millisecond
}

// add takes publishes in. Those that are there already stay as they are.
func (r *replica) add(m *frame.CopyPart, of Settings, now time.Duration, unixMs int64) *copied {
	key := replicaKey{m.App, m.Name}
	c := r.channels[key]
	if c == nil {
		c = &copied{retention: of.Retention, known: of.idRetention()}
		r.channels[key] = c
	}
	c.since = serial.Max(c.since, serial.Parse(m.Since))
	for _, d := range m.Deliveries {
		if d.Serial == "" {
			c.present.Apply(d.Presence) // the set, of which later ones tell the changes
			continue
		}
		stamp := serial.Parse(d.Serial)
		if isRetained(d) {
			c.restore(streamRecord{withRetained(d, 0), stamp}, d.Mark.Retained)
			r.floor = serial.Max(r.floor, stamp)
			continue
		}
		if n := len(c.entries); n > 0 && !c.entries[n-1].stamp.Less(stamp) {
			continue
		}
		c.present.Apply(d.Presence)
		age := time.Duration(0)
		if m.Old {
			age = min(r.age(d, stamp, unixMs), of.idRetention())
		}
		c.since = serial.Max(c.since, c.history.add(stamp, now-age, complete(d)))
		c.shown = len(c.entries)
		r.floor = serial.Max(r.floor, stamp)
	}
	c.outlive(now, unixMs)
	r.charge(m.App, c, c.footprint())
	return c
}

// outlive forgets what is too old.
func (c *copied) outlive(now time.Duration, unixMs int64) {
	c.expire(now-c.retention, now-c.known)
	c.expireStream(unixMs)
}

// sweep forgets what is too old, and shows forget what goes.
func (r *replica) sweep(now time.Duration, unixMs int64, forget func(replicaKey, *copied)) {
	for key, c := range r.channels {
		c.outlive(now, unixMs)
		// A loss that is older than the retention says no more than the expiry does.
		if c.history.empty() && c.since.UnixMs() <= max(unixMs-2*c.known.Milliseconds(), 0) && c.present.Len() == 0 {
			forget(key, c)
			r.remove(key, c)
		} else {
			r.charge(key.app, c, c.footprint())
		}
	}
}

func (r *replica) remove(key replicaKey, c *copied) {
	r.charge(key.app, c, 0)
	delete(r.channels, key)
}

// adopt gives a channel the past that another owner has left.
func (s *State) adopt(c *copied) {
	s.since = serial.Max(s.since, c.since)
	if c.present.Len() > 0 {
		s.presence = presence.Inherit(&c.present, c.outdated)
		s.occupancy.SetMembers(s.presence.Len())
	}
	if n := len(c.entries); n > 0 {
		s.past = &c.history
		s.past.relink()
		s.guessed, s.shown = false, c.entries[n-1].stamp
		s.last = serial.Max(s.last, s.shown)
		s.expired = serial.Parse(c.entries[0].delivery().Prev) // whoever has seen that one misses none before these
	} else if c.old != nil || c.stream != nil {
		s.past = &c.history
	}
}
