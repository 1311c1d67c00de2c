package main

import (
	"strings"
	"testing"
)

func TestVersusRejectsBadFlags(t *testing.T) {
	for want, change := range map[string]func(*versus){
		"--rounds":           func(v *versus) { v.Rounds = 0 },
		"--clients":          func(v *versus) { v.Clients = 0 },
		"nothing to compare": func(v *versus) { v.Centrifugo = "" },
		"no case matches":    func(v *versus) { v.Only = []string{"unknown"} },
		"need Redis":         func(v *versus) { v.Nodes = []int{3} },
	} {
		v := versus{Centrifugo: "x", Rounds: 1, Clients: 1, Nodes: []int{1}, History: []string{"on"}}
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
	got := table.rows(c, map[contender][]float64{table.columns[0]: {40, 4, 9}, table.columns[1]: {60, 2, 9}, table.columns[2]: {100, 50, 1}})
	want := `| case, one node: relative | on | 40 µs (0.4 ×) | 60 µs (0.6 ×) **missed** | 100 µs | ≤ 0.5 × Centrifugo |
| case, one node: absolute | on | 4 KB **missed** | 2 KB | 50 KB | ≤ 3 KB |
| case, one node: without its reference | on | 9 µs | 9 µs | 1 µs | ≤ 1.5 × Bun |
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
