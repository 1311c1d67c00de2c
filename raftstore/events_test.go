package raftstore

import (
	"context"
	"testing"
	"testing/synctest"

	"innkeeper/channel/event"
)

// Only the readers of an app with new events wake.
func TestEventsWakeOnlyTheirApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(*Config) {})
		defer func() { c.close() }()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		own, other := s.Events().Changed("demo"), s.Events().Changed("other")
		notice := Notice{Table: "levels", Key: "demo", Level: 1, Kind: event.LimitNear, Apps: []string{"demo"}, Text: "{}"}
		if err := s.Events().Notify(context.Background(), notice); err != nil {
			t.Fatal(err)
		}
		<-own
		synctest.Wait()
		select {
		case <-other:
			t.Error("the reader of another app woke")
		default:
		}
	})
}
