package budget

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/transport/limits"
)

func TestOnlySmallChangesWaitForThePause(t *testing.T) {
	const nodeLimit, appLimit = 1 << 30, 1 << 20
	var p *planner
	var members []Member
	var apps int
	report := func(first int64) {
		r := Report{Limit: nodeLimit, Capacity: nodeLimit / 2}
		for i := range apps {
			r.Apps = append(r.Apps, Usage{App: fmt.Sprintf("app%05d", i), Owned: 100})
		}
		r.Apps[0].Owned = first
		p.OnReport("a", r.encode())
	}
	grow := func(bytes int64) func() {
		return func() {
			if p.exceedsLimit(p.view.Load(), "app00000", bytes, nil) || p.cfg.Limiters.RefusalsOf(limits.Key{Scope: limits.AppScope("app00000"), Name: limits.RetainedBytes}) > 0 {
				t.Errorf("an app is refused after growing by %d of %d bytes", bytes, appLimit)
			}
		}
	}
	connect := func(held int64) func() {
		return func() {
			p.view.Load().clients.limit = nodeLimit
			if !p.AdmitClient("app00000", held, 0) {
				t.Errorf("a client is refused although its app holds only %d bytes", held)
			}
		}
	}
	for name, test := range map[string]struct {
		apps   int
		change func()
		want   time.Duration
	}{
		"few apps":                  {100, func() {}, planEvery},
		"few apps, a small change":  {100, func() { report(101) }, checkEvery},
		"some apps, a small change": {1000, func() { report(101) }, 500 * time.Millisecond},
		"many apps":                 {6000, func() {}, 3 * time.Second},
		"very many apps":            {20_000, func() {}, maxPause},
		"a small change":            {6000, func() { report(101) }, 3 * time.Second},
		"a large change":            {6000, func() { report(nodeLimit / 256) }, checkEvery},
		"another member":            {6000, func() { members = append(members, Member{Node: "n2", Boot: "b"}) }, planEvery},
		"slow growth under a limit": {6000, grow(appLimit / 32), 3 * time.Second},
		"fast growth under a limit": {6000, grow(appLimit / 8), planEvery},
		"a client of a small app":   {6000, connect(1 << 10), 3 * time.Second},
		"a client of a large app":   {6000, connect(nodeLimit / 100), planEvery},
	} {
		apps, members = test.apps, []Member{{Node: "n1", Boot: "a"}}
		limiters := limits.NewLimiters()
		limiters.Update(1, map[limits.Scope]limits.Set{limits.AppScope("app00000"): {limits.RetainedBytes: {Hard: appLimit}}})
		p = &planner{Manager: New(Config{
			Boot: "gateway", Limiters: limiters, Apps: slices.Values([]string{}), Members: func() []Member { return members },
			Clients: func() int64 { return 0 }, ClientMemory: func() map[string]int64 { return nil },
		})}
		now, kept := time.Now(), checkEvery
		if !p.due(now) {
			t.Fatalf("%s: the first plan is not due", name)
		}
		report(100)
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

// Each node knows only its own growth since the plan, so together they can exceed a limit until the next plan.
func TestGrowthExceedsALimitByLittle(t *testing.T) {
	const appLimit, nodes, app = 1 << 20, 3, "app"
	others := make([]Usage, 6000) // for a pause of 3 s
	for i := range others {
		others[i] = Usage{App: fmt.Sprintf("app%05d", i), Owned: 100}
	}
	for _, perSecond := range []int64{appLimit / 100, appLimit / 40, appLimit / 12} {
		for _, retained := range []int64{appLimit * 3 / 4, appLimit * 7 / 8, appLimit * 15 / 16} {
			limiters := limits.NewLimiters()
			limiters.Update(1, map[limits.Scope]limits.Set{limits.AppScope(app): {limits.RetainedBytes: {Hard: appLimit}}})
			p := &planner{Manager: New(Config{
				Boot: "gateway", Limiters: limiters, Apps: slices.Values([]string{}), Members: func() []Member { return []Member{{Node: "n1", Boot: "a"}} },
				Clients: func() int64 { return 0 }, ClientMemory: func() map[string]int64 { return nil },
			})}
			var grown int64 // on each node, since the plan
			for now := time.Now(); retained < appLimit; now = now.Add(checkEvery) {
				if p.due(now) {
					retained, grown = retained+nodes*grown, 0
					r := Report{Limit: 1 << 40, Capacity: 1 << 39, Apps: append([]Usage{{App: app, Owned: retained}}, others...)}
					p.OnReport("a", r.encode())
					p.stale.Store(false)
					p.renew(now)
				}
				if !p.exceedsLimit(p.view.Load(), app, grown, nil) {
					grown += perSecond / int64(planEvery/checkEvery)
				}
			}
			if most := nodes * max(appLimit/16, perSecond); retained-appLimit > most {
				t.Errorf("at %d bytes per second, the limit is exceeded by %d bytes, want at most %d", perSecond, retained-appLimit, most)
			}
		}
	}
}
