package dialects

import (
	"maps"
	"slices"

	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/backend/outbox"
)

// newOutboxes returns the consumers of all apps' outboxes. Their rows are commands of Centrifugo's server API, whichever dialects an app has.
func newOutboxes(c *Centrifugo) *outbox.Set {
	return outbox.NewSet(outbox.Host{
		Prepare: func(app, key, method string, payload []byte) outbox.Command {
			return c.server.PrepareCommand(app, key, method, payload)
		},
		Log: c.cfg.View.Log, Now: c.cfg.View.Clock.Now, Memory: c.env.Resources.Inflight(),
		Dial: c.env.Dial, Logger: c.env.Logger,
		Ready: func() bool { return c.cfg.View.Standing().Known() == nil && c.cfg.Health.Unavailable() == "" },
	})
}

// updateOutboxes restarts the consumers of changed apps. Only apps of the configuration have outboxes.
func (s *Set) updateOutboxes(list []definition.DialectApp) {
	changed := false
	for _, app := range list {
		_, had := s.withOutboxes[app.ID]
		if delete(s.withOutboxes, app.ID); len(app.Outboxes) > 0 {
			s.withOutboxes[app.ID] = app
		}
		changed = changed || had || len(app.Outboxes) > 0
	}
	if changed {
		s.Outboxes.Apply(outboxesOf(slices.Collect(maps.Values(s.withOutboxes))))
	}
}

// outboxesOf leaves out disabled apps, whose rows stay in their tables.
func outboxesOf(list []definition.DialectApp) (configs []outbox.Config) {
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
