// Package terms says the configuration in the terms of the packages that work with it: settings of channels, keys, rules, and the schema of
// what the control API makes. All of it is pure, but for files of TLS that rules name.
package terms

import (
	"cmp"
	"strings"
	"time"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/channelname"
	"innkeeper/transport/gateway"
)

// Settings answers for each channel with its namespace's settings, or the general ones. provisioned knows the namespaces
// of apps that are not in the configuration, taps what rules want to be told of a channel, limited the limits of an app that
// channels apply themselves (0 is none), lifecycle whether the log knows when channels of an app open and close.
func Settings(c config.Config, provisioned func(app, namespace string) (authority.Namespace, bool), taps func(app, name string) channel.RuleSources,
	limited func(app string) (members, rate int), lifecycle func(app string) bool) func(app, name string) channel.Settings {
	general := channel.Settings{
		VacateDelay: c.StateEvents.VacatedDelay, IdleClose: c.Channels.IdleClose, OccupancyInterval: c.Channels.OccupancyInterval,
		Retention: c.Channels.Retention, Known: gateway.ResendsFor, MembersMax: c.Channels.PresenceMembers,
		ReconnectGrace: ReconnectGrace(c.StateEvents), LossGrace: c.StateEvents.LossGrace,
	}
	type place struct{ app, namespace string }
	of := func(n authority.Namespace) channel.Settings {
		s := general
		if n.VacatedDelay != nil {
			s.VacateDelay, s.VacateDelaySet = *n.VacatedDelay, true
		}
		if n.LossGrace != nil {
			s.LossGrace = *n.LossGrace
		}
		if n.PresenceMembers != nil {
			s.MembersMax, s.MembersMaxSet = *n.PresenceMembers, true
		}
		s.OccupiedByConnections, s.Mutable, s.ForwardEdits = n.OccupiedByConnections, n.Mutable, n.ForwardEdits
		s.Persist = Persist(n)
		if s.Persist != (channel.Persist{}) {
			s.Retention = max(s.Retention, time.Minute) // what is on disk was in memory first
		}
		return s
	}
	special := map[place]channel.Settings{}
	for _, a := range c.Apps {
		for _, n := range a.Namespaces {
			special[place{a.ID, n.ID}] = of(Overrides(n))
		}
	}
	ordinary := func(app, name string) channel.Settings {
		namespace, _, _ := strings.Cut(name, ":")
		if s, ok := special[place{app, namespace}]; ok {
			return s
		}
		if n, ok := provisioned(app, namespace); ok {
			return of(n)
		}
		return general
	}
	return func(app, name string) channel.Settings {
		if gateway.IsMeta(name) {
			s := general
			s.Meta = true
			return s
		}
		s := ordinary(app, name)
		if _, isRoom := channelname.Room(name); isRoom {
			s.Mutable = true // Chat SDKs edit, delete and react in any room
		}
		members, rate := limited(app)
		if s.MessageRate = rate; members > 0 && (s.MembersMax > members || !s.MembersMaxSet) {
			s.MembersMax, s.MembersMaxSet = members, true
		}
		s.Lifecycle, s.RuleSources = lifecycle(app), taps(app, name)
		if s.RuleSources&channel.SourceOccupancy != 0 && !s.Lifecycle {
			// The next owner finds in the log of which channels it may have to tell that nobody is there.
			s.Lifecycle, s.ClosedWaits = true, true
		}
		return s
	}
}

// ReconnectGrace returns state_events.reconnect_grace, or its default.
func ReconnectGrace(s config.StateEvents) time.Duration {
	return *cmp.Or(s.ReconnectGrace, &s.RestartGrace)
}

// Persist is what channels of a namespace keep on disk.
func Persist(n authority.Namespace) channel.Persist {
	p := channel.Persist{Age: n.PersistAge, Count: int64(n.PersistMessages), Bytes: int64(n.PersistBytes)}
	if p == (channel.Persist{}) && n.PersistLast > 0 {
		return channel.Persist{Age: n.PersistLast, Count: 1, Last: n.PersistLast}
	}
	p.Last = n.PersistLast
	return p
}
