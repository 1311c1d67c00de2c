package main

import (
	"fmt"
	"slices"
)

// eventRow is one row of the table of events.
type eventRow struct {
	figure
	of         func(eventCost) float64
	difference bool // it is close to zero, so it has no useful ratio
}

var eventRows = []eventRow{
	{figure: figure{"CPU", "ms", 0.65, "etcd"}, of: func(c eventCost) float64 { return c.cpuMs }},
	{figure: figure{"Voluntary context switches", "", 0, ""}, of: func(c eventCost) float64 { return c.switches }},
	{figure: figure{"Bytes written to disk", "KB", 0.9, "etcd"}, of: func(c eventCost) float64 { return c.diskKB }},
	{figure: figure{"Attach or put confirmed, p50", "ms", 1, "etcd"}, of: func(c eventCost) float64 { return c.confirmedMs }},
	{figure: figure{"Webhook or watch event, p50", "ms", 0, ""}, of: func(c eventCost) float64 { return c.observedMs }},
	{figure: figure{"Event after the confirmation", "ms", 1, ""}, of: func(c eventCost) float64 { return c.observedMs - c.confirmedMs }, difference: true},
	{figure: figure{"Idle CPU", "% of a core", 1, "etcd"}, of: func(c eventCost) float64 { return c.idlePercent }},
}

func (r eventRow) samples(rounds []eventCost) (values []float64) {
	for _, cost := range rounds {
		values = append(values, r.of(cost))
	}
	return values
}

func (r eventRow) ratio(baseline, measured []eventCost) string {
	if r.difference {
		return "–"
	}
	ratio, margin := pairedRatio(r.samples(baseline), r.samples(measured))
	return fmt.Sprintf("%.2f ± %.2f", ratio, margin)
}

// eventTable formats the medians at one rate. The contenders are etcd, this build and any baselines.
func eventTable(rate int, all []*eventContender) string {
	head := []string{fmt.Sprintf("%d per second", rate)}
	for _, c := range all {
		head = append(head, c.name)
	}
	var others []*eventContender // to which this build is compared
	if len(all[1].costs[rate]) >= startsForRatios {
		others = slices.Concat(all[:1], all[2:])
	}
	for _, c := range others {
		head = append(head, fmt.Sprintf("Innkeeper ÷ %s, with its 95%% interval", c.name))
	}
	text := tableLine(append(head, "goal")) + tableLine(slices.Repeat([]string{"---"}, len(head)+1))
	for _, row := range eventRows {
		cells, reference, goal := []string{row.name}, 0.0, "–"
		for i, c := range all {
			value := middle(row.samples(c.costs[rate]))
			cells = append(cells, row.judge(value, reference))
			if i == 0 && row.relativeTo != "" {
				reference, goal = value, fmt.Sprintf("≤ %g × etcd", row.goal)
			} else if i == 0 && row.goal > 0 {
				reference, goal = 1, fmt.Sprintf("≤ %g %s", row.goal, row.unit)
			}
		}
		for _, c := range others {
			cells = append(cells, row.ratio(c.costs[rate], all[1].costs[rate]))
		}
		text += tableLine(append(cells, goal))
	}
	return text
}
