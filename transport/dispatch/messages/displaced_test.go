package messages

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch"
)

func TestOnlyDistantSerialsExcludeOlderPublishes(t *testing.T) {
	const nowMs, sinceMs = 1_700_000_000_000, 1_700_000_000_000 - 1000
	for aheadMs, want := range map[int64]int{serial.AheadTolerance.Milliseconds(): 2, serial.AheadTolerance.Milliseconds() + 1: 1} {
		older := &frame.Delivery{Serial: serial.At(nowMs+aheadMs, 0).Format("boot"), TimeMs: sinceMs - 1}
		own := &frame.Delivery{Serial: serial.At(nowMs+aheadMs, 1).Format("boot"), TimeMs: sinceMs}
		if got := withoutDisplaced([]*frame.Delivery{older, own}, sinceMs, nowMs); len(got) != want || got[want-1] != own {
			t.Errorf("with serials that are %d ms ahead, the rule gets %d publishes, want the last %d", aheadMs, len(got), want)
		}
	}
}

func TestStartFollowsClusterTime(t *testing.T) {
	cluster := time.Now().Add(time.Hour) // this node's clock is behind
	r, start := &dispatch.Rule{Since: cluster.UnixMilli()}, newRuleStart()
	start.learn(r, cluster, &timePeaks{})
	if got, want := start.ms.Load(), cluster.Add(-sinceSlack).UnixMilli(); got != want {
		t.Errorf("the rule starts at %d, want %d", got, want)
	}
}
