package limits

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func gatesOfApps(n int, version uint64) *Gates {
	g, sets := NewGates(), map[Scope]Set{}
	for i := range n {
		sets[AppScope(fmt.Sprint("app", i))] = Set{Connections: {Hard: 100}, MessageRate: {Hard: 100}}
	}
	g.Set(Config{Sets: sets, Account: func(string) string { return "" }, Version: version})
	return g
}

func TestSparseReportsOmitIdleApps(t *testing.T) {
	for _, apps := range []int{10, 1000} {
		g, counted := gatesOfApps(apps, 1), 0
		p := NewPurse(g, func(Name, Scope, func(string) bool) int64 {
			counted++
			return 0
		}, func() {})
		report := func(active ...string) (holds []Hold, demands []Demand) {
			holds, _ = p.BeginSparse(slices.Values(active))
			p.End(time.Time{}, nil)
			return holds, g.RecentDemands()
		}
		g.Of("app2").Spend(MessageRate, 5)
		if holds, demands := report("app1", "app1"); len(holds) != 1 || counted != 1 || len(demands) != 1 || demands[0].Asked != 5 {
			t.Errorf("%d apps: the report has %v and %v, and counted %d times", apps, holds, demands, counted)
		}
		for range idleReports {
			report()
		}
		if holds, demands := report(); len(holds)+len(demands)+len(p.leave) != 0 {
			t.Errorf("%d idle apps: the report has %v and %v", apps, holds, demands)
		}
		g.Of("app2").Spend(MessageRate, 1)
		if _, demands := report(); len(demands) != 1 {
			t.Errorf("%d apps: a rate that is used again has the demands %v", apps, demands)
		}
	}
}

func TestOmittedHoldCountsAsZeroOnlyIfTheNodeKnowsTheLimit(t *testing.T) {
	g, key := gatesOfApps(2, 7), Key{AppScope("app0"), Connections}
	g.Update(9, map[Scope]Set{AppScope("app1"): {Connections: {Hard: 5}}}) // does not concern app0
	c := Cluster{Live: []string{"a", "b"}, Hard: func(Key) int64 { return 100 }, Open: func(Key) int64 { return 0 }, Since: g.Since}
	for _, test := range []struct {
		other   *Sync
		granted bool
	}{
		{nil, false}, {&Sync{}, false}, {&Sync{Sparse: true, Version: 6}, false}, {&Sync{Sparse: true, Version: 7}, true},
		{&Sync{Sparse: true, Version: 9, Holds: []Hold{{Key: key, Used: 100}}}, false},
	} {
		l := NewLeader()
		if test.other != nil {
			l.Sync(time.Time{}, "b", test.other, c)
		}
		grant := l.Sync(time.Time{}, "a", &Sync{Sparse: true, Version: 9, Holds: []Hold{{Key: key, Want: 1}}}, c).Grants[0]
		if grant.Give > 0 != test.granted {
			t.Errorf("after the report %+v, the grant is %+v", test.other, grant)
		}
	}
}
