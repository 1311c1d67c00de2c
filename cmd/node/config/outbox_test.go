package config

import (
	"strings"
	"testing"
	"time"
)

func withOutboxes(list string) string {
	return "apps: [{id: shop, keys: [{key: shop.a:b}], outboxes: [" + list + "]}]"
}

func TestOutboxSettings(t *testing.T) {
	cfg := load(t, withOutboxes(`{id: orders, dsn: "postgres://u:hunter2@db:6432/shop", table: app.outbox, partitions: 4, batch_size: 50, poll_interval: 2s,
		notification_channel: rows, notification_dsn: "host=db password=hunter2", tls: {server_name: primary}}`))
	want := Outbox{
		ID: "orders", DSN: "postgres://u:hunter2@db:6432/shop", Table: "app.outbox", Partitions: 4, BatchSize: 50, PollInterval: 2 * time.Second,
		NotificationChannel: "rows", NotificationDSN: "host=db password=hunter2", TLS: TLS{ServerName: "primary"},
	}
	stored, _, problems := ReadApps(AppRecords(cfg.Apps))
	if got := stored[0].Outboxes[0]; got != want || len(problems) > 0 {
		t.Errorf("got %+v and %v, want %+v", got, problems, want)
	}
	if text := cfg.Summary(); strings.Contains(text, "hunter2") || !strings.Contains(text, "outbox orders  app.outbox in db:6432/shop  partitions: 4") {
		t.Errorf("the summary is\n%s", text)
	}
}

func TestInvalidOutboxes(t *testing.T) {
	const valid = `id: a, dsn: "host=db", table: t`
	for list, want := range map[string]string{
		`{}`: "outboxes[0].dsn: must be a PostgreSQL connection string",
		`{id: a, table: t, dsn: "postgres://u:hunter2/@db"}`: "outboxes[0].dsn: must be",
		`{id: a, table: t, dsn: [hunter2]}`:                  "outboxes[0].dsn",
		`{id: a, dsn: "host=db", table: "t; --"}`:            `"t; --" is not a table name`,
		`{` + valid + `, notification_dsn: hunter2}`:         "notification_dsn: must be",
		`{` + valid + `, partitions: 5000}`:                  "from 1 to 4096",
		`{` + valid + `, batch_size: -1}`:                    "from 1 to 10000",
		`{` + valid + `, poll_interval: -1s}`:                "at least 1ms",
		`{` + valid + `, tls: {ca_file: /no/such/file}}`:     "outboxes[0].tls.ca_file",
		`{` + valid + `}, {` + valid + `}`:                   "outboxes[1].id",
	} {
		if _, err := Load(write(t, withOutboxes(list)), nil, nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %s", list, err, want)
		}
	}
}
