package cluster

import (
	"testing"
	"time"
)

func TestLeaseOutage(t *testing.T) {
	var l lease
	if l.outage(time.Hour) {
		t.Error("a node that never had a lease lived through an outage")
	}
	l.grant(l.ask(time.Minute), 4*time.Second)
	end := time.Minute + 4*time.Second
	if l.outage(end+outageLeast-1) || !l.outage(end+outageLeast) {
		t.Error("it counts from the end of the lease")
	}
	l.giveBack(time.Minute + time.Second)
	if l.outage(time.Minute+time.Second+outageLeast-1) || !l.outage(time.Minute+time.Second+outageLeast) {
		t.Error("it counts from when the lease was given back")
	}
	l.giveBack(time.Hour)
	if !l.outage(time.Hour) {
		t.Error("a lease that is over is given back, and counts as if it had been held")
	}
	if l.grant(l.ask(time.Hour), 4*time.Second); l.outage(time.Hour) {
		t.Error("the lease is held again")
	}
}

// A time without a majority sends all clients away. Owners are to wait for them afterwards: those that lived through it know that by
// themselves, others learn it from the log.
func TestOutageIsNoticedOnce(t *testing.T) {
	const lasts = 30 * time.Second
	all := []string{"n1", "n2", "n3"}
	for _, tc := range []struct {
		name     string
		strike   func(w *world)
		survives []string
	}{
		{"all are cut off from each other", func(w *world) {
			for _, id := range all {
				w.net.Isolate(w.nodes[id].host.IP())
			}
			time.Sleep(lasts)
			for _, id := range all {
				w.net.Rejoin(w.nodes[id].host.IP())
			}
		}, all},
		{"two are killed", func(w *world) {
			w.nodes["n1"].kill()
			w.nodes["n2"].kill()
			time.Sleep(lasts)
			w.start("n1", 3)
			w.start("n2", 3)
		}, all[2:]},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.cluster(3)
				tc.strike(w)
				over := time.Now()
				w.await(20*time.Second, "all serve again, and the outage is in the log", func() bool {
					return w.serving(all...) && w.raft.committed().ColdMs != 0
				})
				cold := w.raft.committed().ColdMs
				for _, id := range tc.survives {
					if at := w.nodes[id].Returned(); at.Before(over) {
						t.Errorf("%s has its lease back since %v, the outage was over at %v", id, at, over)
					}
				}
				// One death is none.
				victim := w.raft.leaderID()
				rest := w.others(victim)
				w.nodes[victim].kill()
				w.await(5*time.Second, "the others serve", func() bool { return w.serving(rest...) })
				w.start(victim, 3)
				w.await(5*time.Second, "all serve again", func() bool { return w.serving(all...) })
				if again := w.raft.committed().ColdMs; again != cold {
					t.Errorf("the outage is noted at %d and again at %d", cold, again)
				}
			})
		})
	}
}
