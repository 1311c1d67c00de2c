package host

import (
	"testing"
	"testing/synctest"
	"time"
)

// Gateways limit only unanswered publishes. If these did not wait for a new replica, its link's queue could grow without bound.
func TestPublishesWaitForNewReplicaOnlyOnCongestedLink(t *testing.T) {
	const slow = 3 * time.Second
	confirms := func(*sea) { time.Sleep(slow) }
	for name, c := range map[string]struct {
		congested bool
		persisted bool
		waiting   int
		then      func(*sea)
	}{
		"idle link":            {false, false, 0, confirms},
		"the replica confirms": {true, false, 1, confirms},
		"persisted channel":    {true, true, 1, confirms},
		"the session ends":     {true, false, 1, func(w *sea) { w.sever(w.follower) }},
	} {
		t.Run(name, func(t *testing.T) {
			sail(t, 3, c.persisted, func(t *testing.T, w *sea) {
				owner, next := w.owner, w.ships[1]
				if next == w.follower {
					next = w.ships[2]
				}
				owner.host.layout.Load().parts[0].locked(func() {
					owner.host.replication.Congested = func(node string) bool { return c.congested && node == next.id.Node }
				})
				owner.say()
				w.settled()
				w.link(next.id, owner.id).send(0, func() { time.Sleep(slow) })
				w.follower = next
				w.follow()
				synctest.Wait()

				owner.say()
				time.Sleep(time.Second)
				if got := owner.unanswered(); got != c.waiting {
					t.Errorf("%d publishes wait while the replica catches up, want %d", got, c.waiting)
				}
				c.then(w)
				time.Sleep(100 * time.Millisecond)
				if owner.unanswered() != 0 {
					t.Error("the publish still waits")
				}
				w.follow()
				w.rest()
			})
		})
	}
}

func TestContinuityWhileCongestionComesAndGoes(t *testing.T) {
	flapping := func(w *sea) { w.congested = func(string) bool { return time.Now().UnixMilli()/7%3 != 0 } }
	for i := range uint64(max(4, *worldSeeds/10)) {
		playSea(t, *worldFrom+i, i%4 >= 2, flapping)
	}
}
