package backpressure

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
)

// rig is a Shedder in front of two gateways. Only "slow" has a backlog.
type rig struct {
	*Shedder
	backlog Backlog

	mu      sync.Mutex
	got     map[string]int    // deliveries, by "gateway app/channel"
	notices map[string]string // the last skipped serial, likewise
	refused map[uint64]bool   // reads
}

var slow, fast = frame.GatewayID{Node: "slow"}, frame.GatewayID{Node: "fast"}

type sink struct{ *rig }

func (r sink) ToGateway(to frame.GatewayID, _ uint32, _ uint64, m frame.ToGateway) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch m := m.(type) {
	case *frame.Delivery:
		r.got[to.Node+" "+m.App+"/"+m.Name]++
	case *frame.Skipped:
		r.notices[to.Node+" "+m.App+"/"+m.Name] = m.Serial
	case *frame.HistoryResult:
		r.refused[m.Req] = m.Refusal == frame.Congested
	}
	return true
}

func (r sink) Multicast(to []frame.GatewayID, part uint32, epoch uint64, d *frame.Delivery) int {
	for _, id := range to {
		r.ToGateway(id, part, epoch, d)
	}
	return 0
}

func withRig(t *testing.T, b Backlog, f func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{backlog: b, got: map[string]int{}, notices: map[string]string{}, refused: map[uint64]bool{}}
		r.Shedder = New(Config{Gateways: sink{r}, Multicaster: sink{r}, Backlog: func(node string) Backlog {
			if node == slow.Node {
				return r.backlog
			}
			return Backlog{}
		}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Run(ctx)
		f(t, r)
	})
}

func delivery(app, name string, serial, size int) *frame.Delivery {
	return &frame.Delivery{App: app, Name: name, Serial: fmt.Sprint(serial), Messages: []frame.Message{{Data: make([]byte, size)}}}
}

func TestOnlyHeavyChannelsOfHeavyAppsAreSkipped(t *testing.T) {
	withRig(t, Backlog{Delay: time.Second, Rate: 5e6}, func(t *testing.T, r *rig) {
		const rounds = 200
		for i := range rounds {
			for _, d := range []*frame.Delivery{
				delivery("loud", "heavy", i, 100_000), delivery("loud", "light", i, 100), delivery("quiet", "busy", i, 5000),
				{App: "loud", Name: "members", Presence: []frame.Member{{Data: make([]byte, 100_000)}}},
			} {
				r.Multicast([]frame.GatewayID{slow, fast}, 0, 1, d)
			}
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		r.mu.Lock()
		defer r.mu.Unlock()
		for key, n := range r.got {
			if heavy := key == "slow loud/heavy"; heavy && n > rounds/10 || !heavy && n != rounds {
				t.Errorf("%s received %d of %d", key, n, rounds)
			}
		}
		if len(r.got) != 8 || len(r.notices) != 1 || r.notices["slow loud/heavy"] != fmt.Sprint(rounds-1) {
			t.Errorf("deliveries %v, notices %v", r.got, r.notices)
		}
		if r.endPeriod() {
			t.Error("the link is still tracked")
		}
	})
}

func TestShortBacklogsLoseNothing(t *testing.T) {
	for _, b := range []Backlog{{Delay: startDelay - 1, Rate: 5e6}, {Delay: time.Second}, {Busy: true}} {
		withRig(t, b, func(t *testing.T, r *rig) {
			for i := range 100 {
				r.ToGateway(slow, 0, 1, delivery("loud", "heavy", i, 100_000))
			}
			if n := r.Stats().SkippedDeliveries; n != 0 {
				t.Errorf("%+v: %d skipped", b, n)
			}
		})
	}
}

func TestLargeReadsOfHeavyAppsAreDeferred(t *testing.T) {
	for backlog, busy := range map[Backlog]bool{{Loaded: true}: true, {}: false} {
		withRig(t, backlog, func(t *testing.T, r *rig) {
			for i, read := range []struct {
				app     string
				size    int
				refused bool
			}{{"loud", 200_000, false}, {"loud", 200_000, busy}, {"loud", 1000, false}, {"quiet", 200_000, false}} {
				r.ToGateway(slow, 0, 1, &frame.HistoryResult{Req: uint64(i), Deliveries: []*frame.Delivery{delivery(read.app, "c", 1, read.size)}})
				if r.refused[uint64(i)] != read.refused {
					t.Errorf("read %d with the backlog %+v: %+v", i, backlog, read)
				}
			}
		})
	}
}

func TestReadersDoNotReduceTheShareOfDeliveries(t *testing.T) {
	l, late := &congestedLink{apps: map[string]*appLoad{}}, Backlog{Delay: time.Second, Rate: 1e6}
	for range 3 {
		for i := range 10 {
			l.defers(Backlog{}, frame.Read{App: fmt.Sprint("reader", i), Bytes: smallRead})
		}
		if l.skips(late, 0, 1, delivery("shop", "c", 1, 100_000)) {
			t.Fatal("a delivery within the link's rate was skipped")
		}
		l.endPeriod()
	}
	if !l.skips(late, 0, 1, delivery("shop", "c", 1, 200_000)) {
		t.Error("a delivery beyond the link's rate was not skipped")
	}
}

func TestReadsOnAnIdleLinkDoNotCostTheMinimumShare(t *testing.T) {
	l, page := &congestedLink{apps: map[string]*appLoad{}}, frame.Read{App: "shop", Bytes: 250_000}
	for range 1000 {
		if l.defers(Backlog{}, page) {
			t.Fatal("a page is refused on an idle link")
		}
	}
	for range time.Second / period {
		l.endPeriod()
	}
	if l.defers(Backlog{Loaded: true}, page) {
		t.Error("a second later, the app has no share of the loaded link")
	}
}
