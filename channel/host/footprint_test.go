package host

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/actor/std/activeset"
	"innkeeper/channel"
	"innkeeper/channel/frame"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // pools are emptied by the second one
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestFootprintMatchesTheHeap keeps the estimates close enough for a budget. The guard of the process absorbs the rest.
func TestFootprintMatchesTheHeap(t *testing.T) {
	stream := channel.Stream{Size: 100, TTL: time.Hour}
	for _, c := range []struct {
		channels, messages, size int
		stream                   channel.Stream
	}{{20, 500, 100, channel.Stream{}}, {20, 100, 1000, channel.Stream{}}, {5, 10, 60_000, channel.Stream{}}, {2000, 1, 100, channel.Stream{}}, {50, 100, 100, stream}, {2000, 0, 0, stream}} {
		before, estimate := liveHeap(), int64(0)
		channels := make([]*activation, c.channels)
		profile := &channel.Profile{Settings: channel.Settings{Retention: time.Minute, Stream: c.stream}, Series: "series"}
		for i := range channels {
			a, now := &activation{state: channel.NewState("app", fmt.Sprint("room:", i), profile, channel.Stamp{})}, channel.Moment{Since: 1, UnixMs: 1_700_000_000_000, Leased: true}
			a.state.Step(now, channel.Input{Kind: channel.InHistory, History: &frame.History{ByOffset: &frame.OffsetQuery{}}}, nil) // begins the epoch
			for n := range c.messages {
				message := frame.Message{Kind: frame.StringData, Data: bytes.Repeat([]byte("x"), c.size)}
				a.state.Step(now, channel.Input{Kind: channel.InPublish, Publish: &frame.Publish{ID: fmt.Sprint("connection-1:", n), Messages: []frame.Message{message}}}, nil)
			}
			channels[i], estimate = a, estimate+a.state.Footprint().Bytes()
		}
		ratio := float64(estimate) / float64(liveHeap()-before)
		if t.Logf("%+v: %.2f", c, ratio); ratio < 0.7 || ratio > 1.3 {
			t.Errorf("%+v: the estimate is %.2f times the heap", c, ratio)
		}
		runtime.KeepAlive(channels)
	}
}

func TestIdleAppsLeaveTheAccounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Accounting{}
		for app, bytes := range map[string]int64{"holding": 5, "gone": 0} {
			a := m.account(app)
			a.owned.Add(bytes)
			a.added.Add(7)
			m.use(a)
		}
		if added, _ := m.AllAdded(); len(added) != 2 {
			t.Errorf("the apps have added %v, want 7 each", added)
		}
		time.Sleep(activeset.Linger)
		added, _ := m.AllAdded()
		if gone, _ := m.Added("gone"); gone != 0 || len(added) != 1 || m.active.Len() != 1 || m.Apps()["holding"].Owned != 5 {
			t.Errorf("%d apps are visited, with %v added and %v held; the idle one has added %d", m.active.Len(), added, m.Apps(), gone)
		}
	})
}
