package budget

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/transport/limits"

	"innkeeper/channel/history"
	"innkeeper/channel/host"
)

const mb = 1 << 20

// model is a cluster of equal nodes over which apps are spread evenly, with one replica.
type model struct {
	nodes, peak int
	apps        int // that exist, if that is more than those that retain something
	capacity    int64
	retained    map[string]int64
	message     int64                   // the default is 10 KB
	accountOf   func(app string) string // may be nil
}

func (m *model) plan() *plan {
	r := &Report{Limit: 100 * mb, Capacity: m.capacity}
	for _, app := range slices.Sorted(maps.Keys(m.retained)) {
		part := m.retained[app] / int64(m.nodes)
		r.Apps = append(r.Apps, Usage{app, part, part * int64(min(m.nodes-1, 1))})
	}
	p := newPlan(slices.Repeat([]node{{Report: r}}, m.nodes), m.peak, 1, bounds{})
	if m.accountOf != nil {
		p.groupByAccount(newTenantIndex(tenants{severalAccounts: true}, m.accountOf, p.retained))
		p.reserveMinimums(max(m.apps, len(m.retained)))
	}
	return p
}

// fill lets every owner add messages for the apps in turn, until a plan admits nothing or limit bytes have been added to each.
func (m *model) fill(limit int64, apps ...string) {
	start, size := maps.Clone(m.retained), cmp.Or(m.message, 10_000)
	for progress := true; progress; {
		p, grown, total := m.plan(), map[string]int64{}, int64(0)
		progress = false
		for admitted := true; admitted; {
			admitted = false
			for _, app := range apps {
				if m.retained[app]-start[app] < limit && p.admits(app, size, grown[app], total, false) {
					grown[app], total, admitted, progress = grown[app]+size, total+size, true, true
					m.retained[app] += size * int64(m.nodes)
				}
			}
		}
	}
}

func TestAGreedyAppLeavesRoomAndAReserve(t *testing.T) {
	m := &model{nodes: 3, peak: 3, capacity: 70 * mb, retained: map[string]int64{}}
	m.fill(1<<40, "greedy")
	// Without a reserve, each node could hold its capacity, which is two thirds of all messages.
	if got := float64(m.retained["greedy"]) / (1.5 * 70 * mb); got < 0.6 || got > 2.0/3 {
		t.Errorf("one app retains %.2f of what fits without a reserve", got)
	}
	for _, step := range []struct {
		name   string
		change func()
	}{
		{"at first", func() {}},
		{"after a failure", func() { m.nodes = 2 }},
		{"when clients have taken memory", func() { m.capacity = 55 * mb }},
	} {
		step.change()
		before := m.retained["small"]
		m.fill(mb, "small", "greedy")
		if p := m.plan(); m.retained["small"] < before+mb || !slices.Equal(p.appsAtShare(), []string{"greedy"}) {
			t.Errorf("%s: the small app added %d bytes, and %v are at their share", step.name, m.retained["small"]-before, p.appsAtShare())
		}
	}
}

func TestSmallAppsFindRoomBesideManyLargeOnes(t *testing.T) {
	byPrefix := func(app string) string { return strings.Split(app, "/")[0] }
	for _, c := range []struct {
		name         string
		large, small string // formats of app names
		larges       int
		message      int64 // the size of the large apps' messages
		want         int64 // bytes for each of 20 small apps
	}{
		{"four apps of one account", "big/%d", "customer%d/app", 4, 1000, 90_000},
		{"200 apps of one account", "big/%d", "customer%d/app", 200, 1000, 30_000},
		{"four accounts", "big%d/app", "customer%d/app", 4, 1000, 30_000},
		{"50 accounts", "big%d/app", "customer%d/app", 50, 1000, 10_000},
		{"200 accounts", "big%d/app", "customer%d/app", 200, 1000, 10_000},
		{"200 accounts with large messages", "big%d/app", "customer%d/app", 200, 50_000, 10_000},
		{"500 accounts", "big%d/app", "customer%d/app", 500, 1000, 3000},
		{"all in one account", "default/big%d", "default/small%d", 10, 1000, 30_000},
	} {
		m := &model{nodes: 1, peak: 1, capacity: 76 * mb, retained: map[string]int64{}, accountOf: byPrefix, message: c.message}
		for i := range c.larges {
			m.fill(1<<40, fmt.Sprintf(c.large, i))
		}
		var small []string
		for i := range 20 {
			small = append(small, fmt.Sprintf(c.small, i))
		}
		m.apps, m.message = c.larges+len(small), 1000 // every app was created after the previous ones were full
		m.fill(c.want, small...)
		for _, app := range small {
			if m.retained[app] < c.want {
				t.Errorf("%s: %s got %d bytes, want %d", c.name, app, m.retained[app], c.want)
				break
			}
		}
		if p := m.plan(); p.used > (1+smallShare)*p.pool {
			t.Errorf("%s: %.0f of %.0f bytes are used", c.name, p.used, p.pool)
		}
	}
}

func TestAnAccountLeavesRoomHoweverManyAppsItHas(t *testing.T) {
	left := func(apps int) int64 {
		m := &model{nodes: 3, peak: 3, capacity: 70 * mb, retained: map[string]int64{}, accountOf: func(app string) string { return app[:1] }}
		for i := range apps {
			m.fill(1<<40, fmt.Sprint("a", i))
		}
		m.fill(1<<40, "b")
		return m.retained["b"]
	}
	for _, apps := range []int{2, 50, 200} {
		if got := left(apps); got < 70*mb/40 {
			t.Errorf("another account gets %d bytes beside %d apps, want at least 2.5%% of the capacity", got, apps)
		}
	}
}

// Each of three nodes has 1,000 clients, so a failover would bring 500 to each survivor. A single node can receive none.
func TestPoolLeavesRoomForTheClientsOfAFailedNode(t *testing.T) {
	for nodes, arrivals := range map[int]int{1: 0, 3: 500} {
		report := &Report{Limit: 100 * mb, Capacity: 70 * mb, Clients: 1000}
		p := newPlan(slices.Repeat([]node{{Report: report}}, nodes), nodes, 1, bounds{})
		if want := float64(70*mb - arrivals*8*1024); p.pool != want {
			t.Errorf("%d nodes: the pool has %.0f bytes, want %.0f", nodes, p.pool, want)
		}
	}
}

func TestTheLargestClientsAreRefusedFirst(t *testing.T) {
	const limit = 128 * mb
	order := []int64{
		roomNeeded(80*mb, 81*mb, limit), // the largest app
		roomNeeded(mb, 81*mb, limit),    // another app of its account
		roomNeeded(mb, mb, limit),       // another account
		roomNeeded(100<<10, 100<<10, limit),
		roomNeeded(8<<10, 8<<10, limit),
	}
	for i := 1; i < len(order); i++ {
		if order[i] >= order[i-1] || order[0] > limit/20 {
			t.Fatalf("the room at which each is refused is %v, want it to fall from at most 5%% of the limit", order)
		}
	}
}

func TestManyGrowingAccountsLeaveRoomForClients(t *testing.T) {
	const limit, connection = 128 * mb, 4 << 10
	room := int64(60 * mb)
	for range 30 {
		for held := int64(0); room >= max(roomNeeded(held, held, limit), connection); held += connection {
			room -= connection
		}
	}
	if room < 20*connection {
		t.Errorf("%d bytes are left for small apps", room)
	}
}

func TestMovingChannelsAreCountedOnce(t *testing.T) {
	began := time.Now()
	b := baseline{map[string]int64{"twice": 900, "missing": 900, "growing": 900}, map[string]int64{"growing": 5}, began}
	for after, want := range map[time.Duration]map[string]int64{
		moveTime:     {"twice": 900, "missing": 900, "growing": 960, "new": 20},
		2 * moveTime: {"twice": 1200, "missing": 600, "growing": 1200, "new": 20},
	} {
		reported := map[string]int64{"twice": 1200, "missing": 600, "growing": 1200, "new": 20}
		if b.bounds(began.Add(after), map[string]int64{"growing": 25, "new": 10}).apply(reported, 3); !maps.Equal(reported, want) {
			t.Errorf("after %v, the apps retain %v, want %v", after, reported, want)
		}
	}
}

func TestANodeThatJoinsCountsMovingChannelsOnce(t *testing.T) {
	var a arrival
	joined := time.Now()
	for i, step := range []struct{ own, other, want int64 }{{300, 900, 900}, {300, 600, 900}, {350, 600, 900}, {350, 700, 1000}, {350, 700, 1050}} {
		self, other := &Report{Apps: []Usage{{"app", step.own, 0}}}, &Report{Apps: []Usage{{"app", step.other, 0}}}
		now := joined.Add(time.Duration(i) * reportLag / 2)
		if got := a.baseline(now, joined, self, []node{{Report: self}, {Report: other}}).retained["app"]; got != step.want {
			t.Errorf("step %d: the app retains %d bytes, want %d", i, got, step.want)
		}
	}
}

func TestADepartureHidesOnlyASmallLossOfCapacity(t *testing.T) {
	var d departure
	began := time.Now()
	d.record(began, &Report{Capacity: 70 * mb, Clients: 100})
	for _, c := range []struct {
		after                   time.Duration
		measured, want, clients int64
	}{{0, 68, 70, 100}, {0, 72, 72, 100}, {0, 50, 55, 100}, {2 * reserveReturnsAfter, 68, 68, 150}} {
		r := Report{Limit: 100 * mb, Capacity: c.measured * mb, Clients: 150}
		if d.steady(began.Add(c.after), &r); r.Capacity != c.want*mb || r.Clients != c.clients {
			t.Errorf("%+v: the report is %+v", c, r)
		}
	}
}

func TestAFailoverChangesNoShare(t *testing.T) {
	for nodes := 3; nodes < 8; nodes++ {
		m := &model{nodes: nodes, peak: nodes, capacity: 70 * mb, retained: map[string]int64{"app": 42 * mb}}
		before := m.plan().room("app")
		m.nodes--
		if after := m.plan().room("app"); after < before-1000 {
			t.Errorf("with %d nodes, a failure reduces the room from %.0f to %.0f bytes", nodes, before, after)
		}
	}
}

// TestAdmittedLoadFitsAfterAFailure: small apps may overdraw the pool by their protected part, and by no more.
func TestAdmittedLoadFitsAfterAFailure(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 1))
		nodes := 3 + r.IntN(4)
		m := &model{nodes: nodes, peak: nodes, capacity: 70 * mb, retained: map[string]int64{}}
		for range 10 {
			var apps []string
			for range 1 + r.IntN(10) {
				apps = append(apps, fmt.Sprint("app", r.IntN(30)))
			}
			m.fill(1<<r.IntN(30), apps...)
		}
		var total int64
		for _, bytes := range m.retained {
			total += bytes
		}
		if held := 2 * total / int64(nodes-1); float64(held) > (1+smallShare)*float64(m.capacity) {
			t.Errorf("seed %d: each of %d survivors would hold %d MB", seed, nodes-1, held/mb)
		}
	}
}

func TestIdleStreamsGoFirstAndOnlyThoseOfTheLargeApp(t *testing.T) {
	m := &model{nodes: 3, peak: 3, capacity: 64 * mb, retained: map[string]int64{"large": 20 * mb, "small": mb}}
	local := map[string]host.AppMemory{"large": {Unused: mb, Expired: mb}, "small": {Unused: 1000, Expired: 1000}}
	expect := func(want history.Idle) {
		t.Helper()
		if got := m.plan().shedding(local); got["large"] != want || got["small"] != 0 {
			t.Errorf("with %+v, %v are dropped, want class %d of the large app", local, got, want)
		}
	}
	expect(0)
	local["large"] = host.AppMemory{Unused: 5 * mb, Expired: mb}
	expect(history.IdleUnused)
	local["large"] = host.AppMemory{Expired: 10 * mb}
	expect(0)
	m.retained["large"] = 50 * mb
	expect(history.IdleExpired)
	local["large"] = host.AppMemory{Unused: 1000, Expired: 10 * mb}
	expect(history.IdleExpired)
}

// holding returns a plan in which an equal share is all of the bytes.
func holding(bytes int64) *plan {
	return &plan{retained: map[string]int64{"app": bytes}, used: float64(bytes)}
}

func TestASmallNodeBesideOneLargeNode(t *testing.T) {
	small, large := &Report{Limit: 96 * mb, Capacity: 60 * mb}, &Report{Limit: 1024 * mb, Capacity: 800 * mb}
	nodes, now := []node{{Report: small}, {Report: large}}, time.Now()
	for _, c := range []struct {
		name        string
		handingOver bool
		bytes       int64
		want        bool
	}{
		{"the share fits", false, 60 * mb, false},
		{"the share does not fit", false, 150 * mb, true},
		{"the large node could not hold it either", false, 1000 * mb, false},
		{"another large node has left", true, 40 * mb, true},
		{"the messages have expired", true, mb, false},
	} {
		h, p := handover{active: c.handingOver, calmSince: now}, holding(c.bytes)
		if got := h.update(now.Add(time.Hour), small, nodes, p); got != c.want || !c.handingOver && p.tooSmall(small, nodes) != c.want {
			t.Errorf("%s: the handover is %v and other nodes assume %v, want %v", c.name, got, p.tooSmall(small, nodes), c.want)
		}
	}
}

func TestOnlyASmallMinorityHandsOver(t *testing.T) {
	small, large := &Report{Limit: 96 * mb, Capacity: 60 * mb}, &Report{Limit: 1024 * mb, Capacity: 800 * mb}
	var h handover
	now := time.Now()
	if h.update(now, small, []node{{Report: small}, {Report: small}, {Report: large}}, holding(60*mb)) {
		t.Error("a node of the usual size hands over")
	}
	nodes := []node{{Report: small}, {Report: large}, {Report: large}}
	for i, step := range []struct {
		after  time.Duration
		needed int64
		want   bool
	}{{0, 20 * mb, false}, {0, 35 * mb, true}, {time.Hour, 20 * mb, true}, {time.Second, mb, true}, {returnAfter, mb, false}} {
		if now = now.Add(step.after); h.update(now, small, nodes, holding(step.needed)) != step.want {
			t.Errorf("step %d: want %v", i, step.want)
		}
	}
	small.Handover = true
	if p := newPlan(nodes, 3, 1, bounds{}); p.pool != 800*mb {
		t.Errorf("the pool is %.0f bytes after the handover", p.pool)
	}
}

func FuzzMemoryReport(f *testing.F) {
	f.Add((&Report{Limit: 1, Capacity: 2, Clients: 3, Handover: true, Full: true, Apps: []Usage{{"a", 4, 5}, {"b", 0, 1 << 40}}}).encode())
	f.Add([]byte{0, 0, 0, 0, 9, 1, 1, 200})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeReport(b)
		if err != nil {
			return
		}
		if again, err := decodeReport(r.encode()); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
		newPlan([]node{{Report: &r}, {}}, 2, 1, bounds{}).appsAtShare()
	})
}

func firstLetter(app string) string { return app[:1] }

// planOfThreeApps has memory of a1, a2 and b1, whether or not they are among the existing apps.
func planOfThreeApps(existing string) *plan {
	report := &Report{Apps: []Usage{{App: "a1", Owned: 1}, {App: "a2", Owned: 2}, {App: "b1", Owned: 4}}}
	p := newPlan([]node{{Report: report}}, 1, 0, bounds{})
	p.groupByAccount(newTenantIndex(tenantsOf(strings.FieldsSeq(existing), firstLetter), firstLetter, p.retained))
	return p
}

func TestTenantsAreAccountsOrTheAppsOfTheOnlyAccount(t *testing.T) {
	for apps, want := range map[string]float64{"a1": 1, "a1 a2": 1, "a1 a2 b1": 3} {
		if _, tenant := planOfThreeApps(apps).sizes("a1"); tenant.size != want {
			t.Errorf("among %s, the tenant of a1 holds %v, want %v", apps, tenant.size, want)
		}
	}
}

func TestAnAccountRetainsNothingOfAnotherAccountsFormerApp(t *testing.T) {
	for _, apps := range []string{"a1 a2 b1", "a1 a2"} {
		p := planOfThreeApps(apps)
		if app, account := p.retainedBy(limits.AppScope("a2")), p.retainedBy(limits.AccountScope("a")); app != 2 || account != 3 {
			t.Errorf("among %s, the app retains %d and its account %d, want 2 and 3", apps, app, account)
		}
	}
}

func TestAppsAtShareOmitsNoApp(t *testing.T) {
	rng, found := rand.New(rand.NewPCG(1, 2)), 0
	for range 2000 {
		m := &model{nodes: 3, peak: 3, capacity: 80 * mb, retained: map[string]int64{}, accountOf: firstLetter}
		for _, app := range []string{"a1", "a2", "b1", "c1"} {
			m.retained[app] = rng.Int64N(1 + rng.Int64N(60*mb))
		}
		p := m.plan()
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(p.retained)), func(app string) bool { return !p.atShare(app) })
		if found += len(want); !slices.Equal(p.appsAtShare(), want) {
			t.Fatalf("with %v, the apps at their share are %v, want %v", m.retained, p.appsAtShare(), want)
		}
	}
	if found == 0 {
		t.Error("no app reached its share")
	}
}
