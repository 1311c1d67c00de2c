package budget

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/transport/limits"
)

func TestOnlyAnUnchangedPlanOfManyAppsIsKeptLonger(t *testing.T) {
	var p *planner
	var clients int64
	var members []Member
	report := func(apps int) {
		var r Report
		for i := range apps {
			r.Apps = append(r.Apps, Usage{App: fmt.Sprintf("app%05d", i), Owned: 100})
		}
		p.OnReport("a", r.encode())
	}
	for name, test := range map[string]struct {
		apps   int
		change func()
		want   time.Duration
	}{
		"few apps":         {manyApps, func() {}, planEvery},
		"many apps":        {manyApps + 1, func() {}, unchangedPlanKept},
		"the same report":  {manyApps + 1, func() { report(manyApps + 1) }, unchangedPlanKept},
		"another report":   {manyApps + 1, func() { report(manyApps + 2) }, checkEvery},
		"another client":   {manyApps + 1, func() { clients++ }, planEvery},
		"another member":   {manyApps + 1, func() { members = append(members, Member{Node: "n2", Boot: "b"}) }, planEvery},
		"different memory": {manyApps + 1, func() { p.channelBytes++ }, planEvery},
	} {
		members = []Member{{Node: "n1", Boot: "a"}}
		p = &planner{Manager: New(Config{
			Boot: "gateway", Limiters: limits.NewLimiters(), Apps: slices.Values([]string{}), Members: func() []Member { return members },
			Clients: func() int64 { return clients }, ClientMemory: func() map[string]int64 { return nil },
		})}
		now, kept := time.Now(), checkEvery
		if !p.due(now) {
			t.Fatalf("%s: the first plan is not due", name)
		}
		report(test.apps)
		if !p.due(now) {
			t.Fatalf("%s: no plan is due after the first report", name)
		}
		p.renew(now)
		for test.change(); !p.due(now.Add(kept)); {
			kept += checkEvery
		}
		if kept != test.want {
			t.Errorf("%s: the plan is kept for %v, want %v", name, kept, test.want)
		}
	}
}
