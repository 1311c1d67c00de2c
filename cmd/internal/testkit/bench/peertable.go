package main

import (
	"fmt"
	"slices"
	"strings"
)

// figure is one row of the table.
type figure struct {
	name, unit string
	goal       float64 // the upper bound for Innkeeper; 0 if there is none
	relativeTo string  // the kind of contender that goal is a multiple of; empty for a goal in the figure's unit
}

// startsForRatios is the fewest starts that give a useful confidence interval.
const startsForRatios = 4

// peerResults holds the figures of a case, by start and contender.
type peerResults []map[contender][]float64

// samples returns one figure of a contender for each start, or nil if the contender did not take part.
func (r peerResults) samples(who contender, figure int) (values []float64) {
	for _, start := range r {
		if figures := start[who]; figures != nil {
			values = append(values, figures[figure])
		}
	}
	return values
}

// peerTable formats the results of versus as Markdown.
type peerTable struct {
	columns []contender
	ratios  bool // compare this build with the other one
}

// pairs returns the two builds of each dialect that has a ratio: this build, then the other one.
func (t peerTable) pairs() (pairs [][2]contender) {
	for i, who := range t.columns {
		for _, other := range t.columns[i+1:] {
			if t.ratios && other.kind == who.kind {
				pairs = append(pairs, [2]contender{who, other})
			}
		}
	}
	return pairs
}

func (t peerTable) header() string {
	cells := []string{"case", "history"}
	for _, who := range t.columns {
		cells = append(cells, who.name)
	}
	for _, pair := range t.pairs() {
		cells = append(cells, pair[0].name+" ÷ other, with its 95% interval")
	}
	cells = append(cells, "goal")
	return tableLine(cells) + tableLine(slices.Repeat([]string{"---"}, len(cells)))
}

// rows formats the figures of a case. Innkeeper's cells have the ratio that the goal refers to, and say whether it is missed.
func (t peerTable) rows(c peerCase, results peerResults) (text string) {
	history := "off"
	if c.history {
		history = "on"
	}
	for i, f := range c.figures {
		reference, goal := 1.0, "–"
		if j := slices.IndexFunc(t.columns, func(who contender) bool { return who.kind == f.relativeTo }); j >= 0 && results[0][t.columns[j]] != nil {
			reference = middle(results.samples(t.columns[j], i))
		} else if f.relativeTo != "" {
			reference = 0
		}
		switch {
		case f.goal > 0 && f.relativeTo != "":
			goal = fmt.Sprintf("≤ %g × %s", f.goal, strings.ToUpper(f.relativeTo[:1])+f.relativeTo[1:])
		case f.goal > 0:
			goal = fmt.Sprintf("≤ %g %s", f.goal, f.unit)
		}
		cells := []string{fmt.Sprintf("%s, %s: %s", c.name, plural(c.nodes, "node"), f.name), history}
		for _, who := range t.columns {
			switch values := results.samples(who, i); {
			case values == nil:
				cells = append(cells, "–")
			case who.isInnkeeper():
				cells = append(cells, f.judge(middle(values), reference))
			default:
				cells = append(cells, f.judge(middle(values), 0))
			}
		}
		for _, pair := range t.pairs() {
			cell := "–"
			if measured := results.samples(pair[0], i); measured != nil {
				ratio, margin := pairedRatio(results.samples(pair[1], i), measured)
				cell = fmt.Sprintf("%.2f ± %.2f", ratio, margin)
			}
			cells = append(cells, cell)
		}
		text += tableLine(append(cells, goal))
	}
	return text
}

// judge formats a value, and compares it with the goal unless reference is 0.
func (f figure) judge(value, reference float64) string {
	cell := fmt.Sprintf("%.3g %s", value, f.unit)
	if value >= 999.5 {
		cell = fmt.Sprintf("%.0f %s", value, f.unit)
	}
	if reference <= 0 {
		return cell
	}
	if f.relativeTo != "" {
		cell += fmt.Sprintf(" (%.2g ×)", value/reference)
	}
	if f.goal > 0 && value > f.goal*reference {
		cell += " **missed**"
	}
	return cell
}

func tableLine(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }
