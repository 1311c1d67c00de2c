package main

import (
	"strings"
	"testing"
)

func TestVersusRejectsBadFlags(t *testing.T) {
	for want, change := range map[string]func(*versus){
		"--rounds":           func(v *versus) { v.Rounds = 0 },
		"--starts":           func(v *versus) { v.Starts = 0 },
		"--clients":          func(v *versus) { v.Clients = 0 },
		"nothing to compare": func(v *versus) { v.Centrifugo = "" },
		"no case matches":    func(v *versus) { v.Only = []string{"unknown"} },
		"need Redis":         func(v *versus) { v.Nodes = []int{3} },
	} {
		v := versus{Centrifugo: "x", Rounds: 1, Starts: 1, Clients: 1, Nodes: []int{1}, History: []string{"on"}}
		if err := v.validate(); err != nil {
			t.Fatal(err)
		}
		change(&v)
		if err := v.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestPeerTableComparesWithTheGoals(t *testing.T) {
	table := peerTable{columns: (&versus{Bin: "x", Centrifugo: "y", Without: []string{kindBare}}).contenders()}
	c := peerCase{name: "case", nodes: 1, history: true, figures: []figure{
		{"relative", "µs", 0.5, kindCentrifugo}, {"absolute", "KB", 3, ""}, {"without its reference", "µs", 1.5, kindBun},
	}}
	got := table.rows(c, peerResults{{table.columns[0]: {40, 4, 9}, table.columns[1]: {60, 2, 9}, table.columns[2]: {100, 50, 1}}})
	want := `| case, one node: relative | on | 40 µs (0.4 ×) | 60 µs (0.6 ×) **missed** | 100 µs | ≤ 0.5 × Centrifugo |
| case, one node: absolute | on | 4 KB **missed** | 2 KB | 50 KB | ≤ 3 KB |
| case, one node: without its reference | on | 9 µs | 9 µs | 1 µs | ≤ 1.5 × Bun |
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPeerTableComparesTwoBuilds(t *testing.T) {
	table := peerTable{columns: (&versus{Bin: "x", Other: "y", Without: []string{kindBare}}).contenders(), ratios: true}
	this, other := table.columns[1], table.columns[3] // the Ably dialect does not take part
	var results peerResults
	for _, cost := range []float64{95, 80, 90, 100, 85} {
		results = append(results, map[contender][]float64{this: {cost}, other: {100}})
	}
	// The standard error of the mean is 3.54, and Student's t for five samples is 2.78.
	want := "| case, one node: CPU | off | – | 90 µs | – | 100 µs | – | 0.90 ± 0.10 | – |\n"
	if got := table.rows(peerCase{name: "case", nodes: 1, figures: []figure{{name: "CPU", unit: "µs"}}}, results); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if header, _, _ := strings.Cut(table.header(), "\n"); strings.Count(header, "|") != strings.Count(want, "|") {
		t.Errorf("the header does not match the row: %s", header)
	}
}
