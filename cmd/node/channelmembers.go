package node

import (
	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/memberevents"
	"innkeeper/raftstore"
)

func (b *boot) newMemberEvents() *memberevents.Switch {
	return &memberevents.Switch{
		Log:        b.store,
		Configured: func() []config.App { return b.node.inForce.Load().Apps },
		WithRules:  func() []string { return b.dispatcher.MemberApps() },
		Changed: func() {
			b.levelGate.Changed()
			b.host.Reconfigure()
		},
	}
}

// settingsOfChannel returns the settings that the owner of a channel applies.
func (b *boot) settingsOfChannel(app, name string) channel.Settings {
	s := (*b.settings.Load())(app, name)
	s.MemberEvents = !s.Meta && b.memberEvents.Enabled(app)
	s.RegionEvents = s.Lifecycle && !s.ClosedWaits && b.store.Level() >= raftstore.Level3 // with ClosedWaits, the app has not asked for Lifecycle
	return s
}
