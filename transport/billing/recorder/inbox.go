package recorder

import (
	"math"
	"slices"

	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
)

// takeSaved passes on the reports that nodes have delivered from their files. Before the first sample, the time of the stop is not final yet,
// so their usage is recorded at that time. Recorder.mu is held.
func (t *term) takeSaved(inbox, board *meter.Board, nowMs int64) {
	if !t.meter.Sampled() {
		current := t.meter.Recorded
		if t.c.Attributions != nil {
			t.meter.Recorded = t.c.Attributions.Book.Assignment // the configuration file may have replaced an app since the stop
		}
		t.meter.Backdate(t.acceptable(inbox, nowMs), nowMs)
		t.meter.Recorded = current
	}
	for _, report := range t.acceptable(inbox, nowMs) {
		board.Take(report.Of, report)
	}
}

// acceptable returns copies of the saved reports that the meter can count.
func (t *term) acceptable(inbox *meter.Board, nowMs int64) (reports []*meter.Report) {
	for _, report := range inbox.LastReports() {
		if t.meter.Accepts(report, nowMs) {
			since := meter.Period{FromMs: report.SavedMs, ToMs: math.MaxInt64}
			report.Apps = slices.DeleteFunc(report.Apps, func(app meter.App) bool {
				return t.reusedSince(app.ID, report.SavedMs) || t.c.ownerChanged(app.ID, since)
			})
			reports = append(reports, report)
		}
	}
	return reports
}

// reusedSince reports whether the meter would bill an ID to an app that has replaced another one after a time. That app may not be
// recorded yet.
func (t *term) reusedSince(app string, ms int64) bool {
	if t.c.Attributions == nil {
		return false
	}
	a, known := t.meter.Recorded(app)
	if !known {
		a.Incarnation = t.meter.Incarnations.OfApp(app)
	}
	if a.Incarnation <= 1 {
		return false
	}
	life := t.c.Attributions.Book.History(attribution.Subject{Kind: attribution.App, ID: app}).Life(a.Incarnation)
	return len(life) == 0 || life[0].AtMs > ms
}

func (c *Config) ownerChanged(app string, p meter.Period) bool {
	return c.Attributions != nil && c.Attributions.Book.OwnerChanged(app, p)
}
