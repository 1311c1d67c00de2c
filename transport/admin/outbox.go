package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/transport/backend/outbox"
)

var (
	outboxRows   = desc("postgres_outbox_rows_total", "Outbox rows that this node deleted, by result: executed, or discarded because they can never succeed.", "app", "outbox", "result")
	outboxErrors = desc("postgres_outbox_errors_total", "Database errors of an outbox, and attempts to execute a row that have to be repeated, as after a rate limit.", "app", "outbox")
	outboxAge    = desc("postgres_outbox_oldest_row_age_seconds", "How long this node has seen the oldest row of an outbox wait, measured every 5 seconds. 0 if the table is empty.", "app", "outbox")
	outboxBytes  = desc("postgres_outbox_reserved_bytes", "Bytes of rows for which an outbox has reserved memory on this node.", "app", "outbox")
)

// OutboxCollector exports the counters of outboxes, read at each scrape.
func OutboxCollector(read func() []outbox.Stats) prometheus.Collector {
	return collectorFunc(func(out chan<- prometheus.Metric) {
		for _, s := range read() {
			out <- prometheus.MustNewConstMetric(outboxRows, prometheus.CounterValue, float64(s.Executed), s.App, s.ID, "executed")
			out <- prometheus.MustNewConstMetric(outboxRows, prometheus.CounterValue, float64(s.Discarded), s.App, s.ID, "discarded")
			out <- prometheus.MustNewConstMetric(outboxErrors, prometheus.CounterValue, float64(s.Errors), s.App, s.ID)
			gauge(out, outboxAge, s.OldestAge.Seconds(), s.App, s.ID)
			gauge(out, outboxBytes, float64(s.Bytes), s.App, s.ID)
		}
	})
}
