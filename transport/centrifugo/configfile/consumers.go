package configfile

import (
	"fmt"
	"strings"
	"time"

	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/internal/pgclient"
)

type consumer struct {
	Name     string `key:"name"`
	Enabled  bool   `key:"enabled"`
	Type     string `key:"type"`
	Postgres struct {
		DSN                 string        `key:"dsn" secret:"true"`
		Table               string        `key:"outbox_table_name"`
		Partitions          int           `key:"num_partitions"`
		SelectLimit         int           `key:"partition_select_limit"`
		PollInterval        time.Duration `key:"partition_poll_interval"`
		NotificationChannel string        `key:"partition_notification_channel"`
		NotificationDSN     string        `key:"partition_notification_dsn" secret:"true"`
		TLS                 settings.TLS  `key:"tls"`
		UseTryLock          bool          `key:"use_try_lock"` // Innkeeper never waits for the lock.
	} `key:"postgresql"`
}

// outboxes converts the enabled consumers.
func (c *conversion) outboxes(consumers []consumer) (list []any) {
	for i, consumer := range consumers {
		switch key := fmt.Sprintf("consumers[%d]", i); {
		case !consumer.Enabled:
		case consumer.Type != "postgresql":
			c.refuse(key, "consumers of type %q are not supported, and their publications would be lost; use the type postgresql or the server API", consumer.Type)
		case consumer.Name == "":
			c.refuse(key+".name", "is required")
		default:
			list = append(list, c.outbox(key+".postgresql", consumer))
		}
	}
	return list
}

func (c *conversion) outbox(key string, from consumer) map[string]any {
	p := from.Postgres
	if _, err := pgclient.ParseDSN(p.DSN); err != nil {
		c.refuse(key+".dsn", "%v", err)
	}
	if err := pgclient.CheckTable(p.Table); err != nil {
		c.refuse(key+".outbox_table_name", "%v", err)
	}
	o := map[string]any{"id": from.Name, "dsn": p.DSN, "table": p.Table}
	for name, value := range map[string]any{
		"partitions": p.Partitions, "batch_size": min(p.SelectLimit, pgclient.MaxOutboxBatch), "poll_interval": p.PollInterval.String(),
		"notification_channel": p.NotificationChannel, "notification_dsn": p.NotificationDSN,
	} {
		if value != 0 && value != "" && value != "0s" {
			o[name] = value
		}
	}
	if c.clientTLS(o, key+".tls", p.TLS); p.TLS.Enabled && o["tls"] == nil {
		o["dsn"] = withVerification(p.DSN) // An empty tls section would not require TLS.
	}
	return o
}

func withVerification(dsn string) string {
	separator := " "
	if strings.HasPrefix(dsn, "postgres://") || strings.HasPrefix(dsn, "postgresql://") {
		if separator = "?"; strings.Contains(dsn, "?") {
			separator = "&"
		}
	}
	return dsn + separator + "sslmode=verify-full"
}
