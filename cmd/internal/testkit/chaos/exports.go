package main

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"innkeeper/cluster/protocol"
)

// exports lets the release measure a period, and upgrades the cluster. Every node must then export that period with the release's rows,
// fields, columns and figures, also at the newest feature level.
func (u *upgrade) exports(ctx context.Context, s *stage) error {
	first, start := s.ps.procs[0], time.Now().Truncate(time.Minute)
	if err := provision(ctx, first, s.recv.url); err != nil {
		return err
	}
	crowd := u.gather(s.ps.procs)
	leave, err := crowd.listen(ctx)
	if err != nil {
		return err
	}
	defer leave()
	silence := crowd.talk(ctx)
	defer silence()
	period := exportedPeriod{start, time.Now().Add(5 * time.Second).Truncate(time.Minute).Add(time.Minute)}
	if !poll(ctx, 2*time.Minute, func() bool { return (exportedPeriod{period.end, period.end.Add(time.Minute)}).begun(ctx, s.ps.procs) }) {
		return errors.New("the release does not commit the end of a minute")
	}
	silence()
	released, err := period.read(ctx, first)
	if err != nil {
		return err
	}
	counted, err := first.usage(ctx)
	if err != nil || counted[publishedEntry] == 0 {
		return errors.Join(err, errors.New("the release has counted no messages"))
	}

	s.ps.bin = u.newer
	order, err := leaderLast(s)
	if err != nil {
		return err
	}
	for _, p := range order {
		if err := errors.Join(u.restart(ctx, s, crowd, p), period.compare(ctx, s.ps.procs, released)); err != nil {
			return fmt.Errorf("after the upgrade of %s: %w", p.Name, err)
		}
	}
	if err := awaitFinal(ctx, first, period); err != nil {
		return err
	}
	if err := period.compare(ctx, s.ps.procs, released); err != nil {
		return fmt.Errorf("at the new feature level: %w", err)
	}
	now, err := first.usage(ctx)
	if lost := now.lostSince(counted); err != nil || len(lost) > 0 {
		return errors.Join(err, errors.New(strings.Join(lost, "; ")))
	}
	fmt.Printf("ok    all nodes export what the release measured, as it did itself: %s; %.0f messages\n",
		strings.Join(slices.Sorted(maps.Keys(released)), ", "), counted[publishedEntry])
	return nil
}

// awaitFinal raises the feature level by creating an account, and waits until a period is final.
func awaitFinal(ctx context.Context, p *proc, period exportedPeriod) (err error) {
	if !poll(ctx, 30*time.Second, func() bool { // the nodes learn each other's versions shortly after the last restart
		_, created := p.control(ctx, "POST", "/accounts", map[string]any{"id": "later"})
		st, asked := p.status()
		report, read := p.control(ctx, "GET", period.usagePath(), nil)
		fields, _ := report.(map[string]any)
		err = errors.Join(created, asked, read)
		return st.Level >= protocol.LevelOldest && fields["final"] == true
	}) {
		return errors.Join(err, errors.New("the release's period does not become final at the new feature level"))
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
			if column != "retained_bytes" {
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
