package main

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// measuredUsage is a period that the release has measured. After an upgrade, every node must export it with the release's rows, fields,
// columns and figures.
type measuredUsage struct {
	period   exportedPeriod
	exported settings
	counted  usage
}

// recordUsage waits until the release has committed the current minute, and reads its exports of the period from start.
func recordUsage(ctx context.Context, procs []*proc, start time.Time) (m measuredUsage, err error) {
	// If the level rises in a cluster's first minute, a leader of 0.10 takes that for the founding, and calls all usage exact.
	wait := max(5*time.Second, time.Until(start.Add(time.Minute)))
	m.period = exportedPeriod{start.Truncate(time.Minute), time.Now().Add(wait).Truncate(time.Minute).Add(time.Minute)}
	next := exportedPeriod{m.period.end, m.period.end.Add(time.Minute)}
	if !poll(ctx, 3*time.Minute, func() bool { return next.begun(ctx, procs) }) {
		return m, errors.New("the release does not commit the end of a minute")
	}
	if m.exported, err = m.period.read(ctx, procs[0]); err != nil {
		return m, err
	}
	if m.counted, err = procs[0].usage(ctx); err != nil || m.counted[publishedEntry] == 0 {
		return m, errors.Join(err, errors.New("the release has counted no messages"))
	}
	return m, nil
}

// checkFinal compares the exports again when the period is final, and requires that no total has fallen.
func (m measuredUsage) checkFinal(ctx context.Context, procs []*proc) error {
	if err := awaitFinal(ctx, procs[0], m.period); err != nil {
		return err
	}
	if err := m.period.compare(ctx, procs, m.exported); err != nil {
		return fmt.Errorf("when the period is final: %w", err)
	}
	now, err := procs[0].usage(ctx)
	if lost := now.lostSince(m.counted); err != nil || len(lost) > 0 {
		return errors.Join(err, errors.New(strings.Join(lost, "; ")))
	}
	return nil
}

// awaitFinal waits until a period is final.
func awaitFinal(ctx context.Context, p *proc, period exportedPeriod) (err error) {
	if !poll(ctx, 30*time.Second, func() bool {
		var report any
		report, err = p.control(ctx, "GET", period.usagePath(), nil)
		fields, _ := report.(map[string]any)
		return fields["final"] == true
	}) {
		return errors.Join(err, errors.New("the release's period does not become final"))
	}
	return nil
}

// exportedPeriod is a range of whole minutes.
type exportedPeriod struct{ start, end time.Time }

func (e exportedPeriod) usagePath() string {
	return "/usage?start=" + e.start.UTC().Format(time.RFC3339) + "&end=" + e.end.UTC().Format(time.RFC3339)
}

func (e exportedPeriod) stats(ctx context.Context, p *proc) (any, error) {
	return call(ctx, "GET", fmt.Sprintf("http://%s/stats?v=6&unit=minute&start=%d&end=%d", p.Client, e.start.UnixMilli(), e.end.UnixMilli()-1), demoKey, nil)
}

// begun reports whether all nodes have the first minute of the period, and so everything before it.
func (e exportedPeriod) begun(ctx context.Context, procs []*proc) bool {
	return time.Since(e.start) > 7*time.Second && !slices.ContainsFunc(procs, func(p *proc) bool {
		minutes, _ := e.stats(ctx, p)
		list, _ := minutes.([]any)
		return len(list) == 0
	})
}

// read returns all exports that a node has, without the figures that describe the present. Versions before 0.3 have only the statistics.
func (e exportedPeriod) read(ctx context.Context, p *proc) (settings, error) {
	stats, err := e.stats(ctx, p)
	if err != nil {
		return nil, err
	}
	all := settings{"stats": stats}
	table, err := e.readCSV(ctx, p)
	if table == nil {
		return all, err
	}
	report, err := p.control(ctx, "GET", e.usagePath(), nil)
	fields, _ := report.(map[string]any)
	delete(fields, "storedBytesIncomplete")
	rows, _ := fields["rows"].([]any)
	for _, row := range rows {
		if row, ok := row.(map[string]any); ok {
			delete(row, "retainedBytes")
			delete(row, "storedBytes")
		}
	}
	all["usage as JSON"], all["usage as CSV"] = report, table
	return all, err
}

// readCSV returns the rows of the export, whose cells are named by position and column. It returns nil if the node has no such export.
func (e exportedPeriod) readCSV(ctx context.Context, p *proc) (rows []any, err error) {
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+p.Admin+"/v1"+e.usagePath()+"&format=csv", nil)
	if err != nil {
		return nil, err
	}
	res, err := ask.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusNotFound {
		return nil, nil
	}
	lines, err := csv.NewReader(res.Body).ReadAll()
	if err != nil || res.StatusCode != http.StatusOK || len(lines) < 2 {
		return nil, errors.Join(err, fmt.Errorf("the export as CSV has the status %s and %d lines", res.Status, len(lines)))
	}
	for _, line := range lines[1:] {
		row := map[string]any{}
		for i, column := range lines[0] {
			if column != "retained_bytes" && column != "stored_bytes" {
				row[fmt.Sprint(i, " ", column)] = line[i]
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// compare waits until each node has everything that the release exported.
func (e exportedPeriod) compare(ctx context.Context, procs []*proc, released settings) (err error) {
	for _, p := range procs {
		at := ""
		if !poll(ctx, 20*time.Second, func() bool { // a newer node calls a period in progress for longer
			var got settings
			got, err = e.read(ctx, p)
			at = lost(released, got, "")
			return err == nil && at == ""
		}) {
			return errors.Join(err, fmt.Errorf("%s exports something else than the release:%s", p.Name, at))
		}
	}
	return nil
}
