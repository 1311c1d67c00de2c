package config

import (
	"cmp"
	"fmt"
	"time"

	"innkeeper/transport/backend/outbox"
)

// Outbox is a PostgreSQL table whose rows are commands for an app.
type Outbox struct {
	ID                  string        `koanf:"id" help:"Outbox ID, unique in the app. It is part of the lock key, like the name of a Centrifugo consumer." example:"orders" reload:"yes"`
	DSN                 string        `koanf:"dsn" help:"PostgreSQL connection string, as a URL or as keywords and values." example:"${DATABASE_URL}" reload:"yes"`
	Table               string        `koanf:"table" help:"Table with the columns id, method, payload and partition. The name may include a schema." example:"outbox" reload:"yes"`
	Partitions          int           `koanf:"partitions" help:"Number of partitions, at most 4096. Rows of one partition are executed in order. Default: 1." example:"8" reload:"yes"`
	BatchSize           int           `koanf:"batch_size" help:"Maximum number of rows per transaction, at most 10000. Default: 1000." example:"100" reload:"yes"`
	PollInterval        time.Duration `koanf:"poll_interval" help:"How often each node checks an empty partition. Default: 300ms." example:"5s" reload:"yes"`
	NotificationChannel string        `koanf:"notification_channel" help:"PostgreSQL channel on which the backend announces new rows with NOTIFY." example:"outbox" reload:"yes"`
	NotificationDSN     string        `koanf:"notification_dsn" help:"Connection string for LISTEN, if dsn leads to PgBouncer with transaction pooling. Default: dsn." example:"${DIRECT_DATABASE_URL}" reload:"yes"`
	TLS                 TLS           `koanf:"tls"`
}

func checkOutboxes(c checker, appAt string, app *App) {
	seen := map[string]bool{}
	for i, o := range app.Outboxes {
		at := fmt.Sprintf("%s.outboxes[%d]", appAt, i)
		if c.id(at+".id", o.ID, "outbox") && seen[o.ID] {
			c.bad(at+".id", "%q is the ID of another outbox of the app; use different IDs", o.ID)
		}
		seen[o.ID] = true
		if err := outbox.CheckDSN(o.DSN); err != nil {
			c.bad(at+".dsn", "%v", err)
		}
		if err := outbox.CheckDSN(o.NotificationDSN); err != nil && o.NotificationDSN != "" {
			c.bad(at+".notification_dsn", "%v", err)
		}
		if err := outbox.CheckTable(o.Table); err != nil {
			c.bad(at+".table", "%v", err)
		}
		if o.Partitions < 0 || o.Partitions > outbox.MaxPartitions {
			c.bad(at+".partitions", "%d is out of range; it must be from 1 to %d", o.Partitions, outbox.MaxPartitions)
		}
		if o.BatchSize < 0 || o.BatchSize > outbox.MaxBatchSize {
			c.bad(at+".batch_size", "%d is out of range; it must be from 1 to %d", o.BatchSize, outbox.MaxBatchSize)
		}
		if o.PollInterval != 0 && o.PollInterval < time.Millisecond {
			c.bad(at+".poll_interval", "%v is too short; it must be at least 1ms", o.PollInterval)
		}
		c.tls(at, &Target{URL: "postgres://server/", TLS: o.TLS})
	}
}

// outboxParts moves the outboxes from the app into parts of their own.
func (a *App) outboxParts() (list []part) {
	for _, o := range a.Outboxes {
		list = append(list, part{"outbox " + o.ID, fmt.Sprintf("%s in %s  partitions: %d", o.Table, outbox.Describe(o.DSN), cmp.Or(o.Partitions, 1)), o})
	}
	a.Outboxes = nil
	return list
}
