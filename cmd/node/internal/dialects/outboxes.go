package dialects

import (
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/backend/outbox"
)

// newOutboxes returns the consumers of all apps' outboxes. Their rows are commands of Centrifugo's server API, whichever dialects an app has.
func newOutboxes(c *Centrifugo) *outbox.Set {
	return outbox.NewSet(outbox.Host{
		Prepare: func(app, key, method string, payload []byte) outbox.Command {
			return c.server.PrepareCommand(app, key, method, payload)
		},
		Features: c.cfg.View.Log,
		Log:      c.cfg.View.Log, Now: c.cfg.View.Clock.Now, Memory: c.env.Resources.Inflight(),
		Dial: c.env.Dial, Logger: c.env.Logger,
		Ready: func() bool { return c.cfg.View.Standing().Known() == nil && c.cfg.Health.Unavailable() == "" },
	})
}

// outboxesOf leaves out disabled apps, whose rows stay in their tables.
func outboxesOf(list []terms.DialectApp) (configs []outbox.Config) {
	for _, app := range list {
		if app.Disabled || app.Deleting {
			continue
		}
		for _, o := range app.Outboxes {
			configs = append(configs, outbox.Config{
				App: app.ID, ID: o.ID, DSN: o.DSN, Table: o.Table, Partitions: o.Partitions, BatchSize: o.BatchSize, PollInterval: o.PollInterval,
				NotificationChannel: o.NotificationChannel, NotificationDSN: o.NotificationDSN, TLS: o.TLS,
			})
		}
	}
	return configs
}
