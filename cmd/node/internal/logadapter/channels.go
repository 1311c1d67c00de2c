package logadapter

import (
	"innkeeper/channel/event"
	"innkeeper/channel/host"
	"innkeeper/raftstore"
)

// ChannelLog is the partition log for the channel host.
type ChannelLog struct {
	Store *raftstore.Store
	// Downtime dates the departures that an outage has hidden. Owners only know when it ended.
	Downtime interface{ LastServed(recoveredMs int64) int64 }
}

// Occupied implements host.Log.
func (l ChannelLog) Occupied(part uint32, yield func(host.Held) bool) {
	l.Store.Channels().Occupied(part, func(app, name string, seq uint64, sinceMs int64) bool {
		return yield(host.Held{App: app, Name: name, Seq: seq, SinceMs: sinceMs})
	})
}

// Opened implements host.Log.
func (l ChannelLog) Opened(part uint32, yield func(host.Held) bool) {
	l.Store.Channels().Open(part, func(app, name string, seq uint64, sinceMs int64) bool {
		return yield(host.Held{App: app, Name: name, Seq: seq, SinceMs: sinceMs})
	})
}

// Propose implements host.Log.
func (l ChannelLog) Propose(part uint32, epoch uint64, t event.Transition, done func(error)) {
	if t.Left.Reason == event.ReasonClusterOutage {
		t.Left.TimeMs = l.Downtime.LastServed(t.Left.TimeMs)
	}
	l.Store.Channels().Propose(part, epoch, t, done)
}
