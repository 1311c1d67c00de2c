package events

// MemberApps lists the apps that have a rule with the source channel.members. An app may be listed more than once.
func (d *Dispatcher) MemberApps() (apps []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for s := range d.memberRules {
		apps = append(apps, s.rule.App)
	}
	return apps
}
