package overview

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"innkeeper/transport/admin"
	"innkeeper/transport/billing/meter"
)

func TestRatesOfAppsThatReportsOmitWhileIdle(t *testing.T) {
	h := New(Config{}).recent.apps
	var before map[string]meter.Flow
	for _, step := range []struct {
		name        string
		total       uint64
		counts      map[string]uint64
		shop, other float64
	}{
		{"the first report has no rates", 1000, map[string]uint64{"shop": 100}, 0, 0},
		{"a new app counts from zero", 1060, map[string]uint64{"shop": 150, "new": 10}, 10, 2},
		{"an idle app is omitted", 1060, nil, 0, 0},
		{"it returns with its counters", 1565, map[string]uint64{"shop": 155, "new": 510}, 1, 100},
		{"counts from before this node started are no traffic", 1570, map[string]uint64{"old": 905}, 0, 0},
		{"later ones are", 1580, map[string]uint64{"old": 915}, 0, 2},
	} {
		flows, boots := map[meter.AppOfBoot]meter.Flow{}, map[string]meter.Flow{"boot": {In: step.total}}
		for app, n := range step.counts {
			flows[meter.AppOfBoot{App: app, Boot: "boot"}] = meter.Flow{In: n}
		}
		got := h.rates(nil, flows, boots, before, 5)
		before = boots
		if got["shop"].MessagesIn != step.shop || got["new"].MessagesIn+got["old"].MessagesIn != step.other {
			t.Errorf("%s: got %v, want %v for shop and %v for the other", step.name, got, step.shop, step.other)
		}
	}
}

// fixedMeter reports one message for each of its apps, on one boot.
type fixedMeter struct {
	boot string
	apps []string
}

func (m *fixedMeter) Totals() (int64, map[string]meter.Flow, bool) {
	return 0, map[string]meter.Flow{m.boot: {}}, true
}

func (m *fixedMeter) AppTotals() (map[string]meter.Now, map[meter.AppOfBoot]meter.Flow) {
	flows := map[meter.AppOfBoot]meter.Flow{}
	for _, app := range m.apps {
		flows[meter.AppOfBoot{App: app, Boot: m.boot}] = meter.Flow{In: 1}
	}
	return nil, flows
}

func TestCountersOfDeletedAppsAndEndedBootsAreDropped(t *testing.T) {
	reports, now := &fixedMeter{"first", []string{"idle", "deleted"}}, time.Unix(1000, 0)
	s := New(Config{Meter: reports, HasApp: func(app string) bool { return app != "deleted" }})
	expect := func(want string) {
		t.Helper()
		for end := now.Add(15 * time.Minute); now.Before(end); now = now.Add(sampleEvery) {
			s.sample(now)
			reports.apps = nil
		}
		if got := fmt.Sprint(slices.Collect(maps.Keys(s.recent.apps.before))); got != want {
			t.Errorf("got counters for %s, want %s", got, want)
		}
	}
	expect("[{idle first}]")
	reports.boot = "second"
	expect("[]")
}

func TestOnlyWatchedAppsAreSampledAmongMany(t *testing.T) {
	h, now := New(Config{}).recent.apps, time.Unix(1000, 0)
	add := func(apps int) {
		byApp := map[string]admin.Sample{}
		for i := range apps {
			byApp[fmt.Sprint("app", i)] = admin.Sample{Channels: 7}
		}
		now = now.Add(sampleEvery)
		h.add(now, byApp)
	}
	channels := func(app string) (list []int64) {
		for _, s := range h.watch(app, 0, now) {
			list = append(list, s.Channels)
		}
		return list
	}
	add(1)
	add(appsSampled + 1)
	if got := fmt.Sprint(channels("app0"), channels("app1")); got != "[7] [0]" {
		t.Errorf("got %s, want a zero for the idle app, and no sample for the moment with too many apps", got)
	}
	add(appsSampled + 1)
	if got := fmt.Sprint(channels("app1"), channels("app2")); got != "[0 7] [0]" {
		t.Errorf("got %s, want a new sample of only the watched app", got)
	}
	for range samplesKept + 1 {
		add(appsSampled + 1)
	}
	if last := h.moments[len(h.moments)-1]; len(h.moments) != samplesKept || len(last.byApp) != 0 {
		t.Errorf("%d moments are kept, and the last has %d apps that nobody watches", len(h.moments), len(last.byApp))
	}
}
