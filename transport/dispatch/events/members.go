package events

import "innkeeper/transport/dispatch"

// MemberApps lists the apps that have a rule with the source channel.members. An app may be listed more than once.
func (d *Dispatcher) MemberApps() (apps []string) {
	for _, s := range d.senders() {
		if s.rule.Source == dispatch.SourceChannelMembers {
			apps = append(apps, s.rule.App)
		}
	}
	return apps
}
