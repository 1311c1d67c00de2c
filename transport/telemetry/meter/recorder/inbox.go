package recorder

import (
	"slices"

	"innkeeper/transport/telemetry/meter"
	"innkeeper/transport/telemetry/meter/attribution"
)

// lateReportMs is the age from which a saved report is no longer part of a failover, and is billed only to the app's account at the stop.
const lateReportMs = 8 * 60_000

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
	openMs := nowMs // the earliest time at which usage can be recorded
	if !t.meter.Sampled() {
		openMs = t.meter.Floor()
	}
	for _, report := range inbox.LastReports() {
		if t.meter.Accepts(report, nowMs) {
			late := openMs-report.SavedMs > lateReportMs
			report.Apps = slices.DeleteFunc(report.Apps, func(app meter.App) bool {
				return t.reusedSince(app.ID, report.SavedMs) || late && t.leftSince(app.ID, report.SavedMs)
			})
			reports = append(reports, report)
		}
	}
	return reports
}

// reusedSince reports whether the meter would bill an ID to an app that has replaced another one after a time.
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

// leftSince reports whether an app is deleted, or belongs to another account than at a time.
func (t *term) leftSince(app string, ms int64) bool {
	if t.c.Attributions == nil {
		return false
	}
	history := t.c.Attributions.Book.History(attribution.Subject{Kind: attribution.App, ID: app})
	last := history.Last()
	return len(history) > 0 && (last.Ended || history.Life(last.Incarnation).Before(ms).Account != last.Account)
}
