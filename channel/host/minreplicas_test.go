package host

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
)

func TestPublishesNeedTheMinimumOfReplicas(t *testing.T) {
	inSea(t, 3, func(t *testing.T, w *sea) {
		a := w.owner
		a.host.layout.Load().parts[0].locked(func() { a.host.replication.MinReplicas = 1 })
		a.say()
		w.settled()

		// The publish is accepted while the log still names the lost replica, and must keep waiting after it no longer does.
		w.log.cutOff(a.id)
		a.host.layout.Load().parts[0].locked(func() { a.host.replication.MinReplicas = 0 })
		w.sever(w.follower)
		w.followBy()
		heard := len(a.log)
		a.say()
		w.settled()
		a.host.layout.Load().parts[0].locked(func() { a.host.replication.MinReplicas = 1 })
		w.log.cutOff(frame.GatewayID{})
		time.Sleep(time.Second)
		synctest.Wait()
		if a.unanswered() != 1 || len(a.log) != heard {
			t.Error("a publish is acknowledged or delivered without a replica")
		}
		late := channel.Input{Kind: channel.InPublish, Publish: &frame.Publish{App: "app", Name: "room"}}
		if got := a.host.layout.Load().parts[0].put(a.host.gateway(a.id), w.epoch, "app", "room", late); got != frame.TooFewReplicas {
			t.Errorf("without a reachable node, a new publish gets refusal %d", got)
		}

		w.follow()
		time.Sleep(time.Second)
		synctest.Wait()
		if a.unanswered() != 0 || len(a.log) == heard {
			t.Error("the publish still waits although a new replica is in sync")
		}
		w.rest()
	})
}
