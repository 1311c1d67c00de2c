package dispatch

import "innkeeper/transport/egress"

// ForApp returns a copy of the configuration whose connections are attributed to an app, which decides the addresses that they may reach.
func (c *SinkConfig) ForApp(app string) *SinkConfig {
	own := *c
	own.Dial = egress.ForApps(c.Dial, app)
	return &own
}
