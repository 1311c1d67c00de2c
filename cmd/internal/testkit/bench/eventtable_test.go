package main

import (
	"strings"
	"testing"
)

// The machine's speed differs between rounds, and this build is a tenth slower in each.
func TestEventTablePairsTheRounds(t *testing.T) {
	contender := func(factor float64, rounds int) *eventContender {
		c := &eventContender{costs: map[int][]eventCost{}}
		for _, speed := range []float64{3, 1, 4, 2}[:rounds] {
			v := factor * speed
			c.costs[30] = append(c.costs[30], eventCost{v, v, v, v, v, v})
		}
		return c
	}
	for rounds, want := range map[int]int{3: 0, 4: 6} {
		table := eventTable(30, []*eventContender{contender(2, rounds), contender(1.1, rounds), contender(1, rounds)})
		toBaseline, toEtcd := strings.Count(table, "1.10 ± 0.00"), strings.Count(table, "0.55 ± 0.00")
		if toBaseline != want || toEtcd != want || strings.Count(table, "±") != 2*want {
			t.Errorf("%d rounds should give %d ratios to each other contender:\n%s", rounds, want, table)
		}
	}
}
