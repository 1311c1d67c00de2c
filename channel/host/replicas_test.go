package host

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
)

// A replica is as good as it was when the link to it is gone and its owner after it, unless something was acknowledged in
// between. Then clients are told, those who cannot know included: one that did not hear it, of an owner whose replica does not
// have it.
func TestReplicaOutlivesItsLink(t *testing.T) {
	for name, c := range map[string]struct{ published, back bool }{
		"in silence":             {},
		"while it publishes":     {published: true},
		"that is new by then":    {published: true, back: true},
		"and is back in silence": {back: true},
	} {
		t.Run(name, func(t *testing.T) {
			inSea(t, 4, func(t *testing.T, w *sea) {
				a, b := w.owner, w.follower
				for range 20 {
					a.say()
				}
				w.settled()
				w.sever(b)
				w.followBy()
				var deaf *ship
				for _, s := range w.ships {
					if s != a && s != b {
						deaf = s
					}
				}
				if c.published {
					l := w.link(a.id, deaf.id)
					a.say()
					synctest.Wait()
					l.cut() // nobody there has heard it
					time.Sleep(100 * time.Millisecond)
					synctest.Wait()
					if len(a.asked) > 0 {
						t.Fatal("a publish waits for a replica that cannot be reached")
					}
				}
				if c.back {
					w.follow()
					w.settled()
				}
				w.lossy = c.published && !c.back
				w.sink(a)
				w.commit(b, true)
				w.settled()
				for _, s := range w.ships {
					s.mu.Lock()
					if s.lost != w.lossy {
						t.Errorf("%v was told that continuity is lost: %v, want %v", s.id, s.lost, w.lossy)
					}
					s.mu.Unlock()
				}
				if !w.lossy {
					w.rest()
				}
			})
		})
	}
}

// An owner that has lost its replica and does not reach the log shows and acknowledges nothing until it does.
func TestOwnerWithoutTheLog(t *testing.T) {
	inSea(t, 4, func(t *testing.T, w *sea) {
		a := w.owner
		a.say()
		w.settled()
		w.log.cutOff(a.id)
		w.sever(w.follower)
		w.followBy()
		heard := len(a.log)
		a.say()
		w.settled()
		if len(a.asked) != 1 || len(a.log) != heard {
			t.Fatal("a publish is acknowledged or shown of which nobody else will know")
		}
		w.log.cutOff(frame.GatewayID{})
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if len(a.asked) != 0 || len(a.log) == heard {
			t.Fatal("a publish waits for a replica that the log does not name")
		}
		w.rest()
	})
}

// Whoever gives its copy to the next owner may die over it. Another in-sync replica is asked then, without much waiting.
func TestGiverDies(t *testing.T) {
	inSea(t, 3, func(t *testing.T, w *sea) {
		a, keeper := w.owner, w.follower
		next := w.ships[0]
		for _, s := range w.ships {
			if s != a && s != keeper {
				next = s
			}
		}
		for range 20 {
			a.say()
		}
		w.settled()
		dies := make(chan struct{})
		w.onHost = func(m frame.ToHost) {
			if m, ok := m.(*frame.CopyFetch); ok && m.Take {
				select {
				case <-dies:
				default:
					close(dies)
				}
			}
		}
		w.commit(next, true)
		<-dies
		w.sink(a) // before it has heard that
		w.commit(next, false)
		began := time.Now()
		for !next.host.Opened(0, w.epoch) {
			time.Sleep(10 * time.Millisecond)
			if took := time.Since(began); took > time.Second {
				t.Fatalf("nothing is served %v later", took)
			}
		}
		w.rest()
	})
}

// Whoever had an in-sync replica keeps it until the next one is in sync, and no longer.
func TestReplicaBeforeIsLetGo(t *testing.T) {
	inSea(t, 3, func(t *testing.T, w *sea) {
		holds := func(s *ship) (whole bool, channels int) {
			p := &s.host.layout.Load().parts[0]
			p.mu.Lock()
			defer p.mu.Unlock()
			history, complete := p.replication.Replica()
			if history == nil {
				return false, 0
			}
			return complete, history.Len()
		}
		before := w.follower
		before.say()
		w.settled()
		if whole, n := holds(before); !whole || n != 1 {
			t.Fatalf("the replica has %d channels, in sync: %v", n, whole)
		}
		for w.follower == before {
			w.commit(w.owner, false)
		}
		w.settled()
		if whole, n := holds(before); whole || n != 0 {
			t.Errorf("the one before has %d channels, in sync: %v", n, whole)
		}
		if whole, n := holds(w.follower); !whole || n != 1 {
			t.Errorf("the new one has %d channels, in sync: %v", n, whole)
		}
	})
}

// An owner that was cut off comes back and does not know yet that its term is over. It goes on with its copy where the next
// owner has one by now: that one is kept, and goes on being fed. Nor does it acknowledge anything, whatever it writes to the log.
func TestFormerOwnerTakesNoReplicaAway(t *testing.T) {
	inSea(t, 3, func(t *testing.T, w *sea) {
		former, keeper := w.owner, w.follower
		fleet := slices.Clone(w.ships)
		w.mu.Lock()
		w.ships = slices.DeleteFunc(w.ships, func(s *ship) bool { return s == former })
		w.mu.Unlock()
		for _, s := range w.ships {
			if s != keeper {
				w.owner = s
			}
		}
		w.epoch++
		w.log.begin(1, w.epoch)
		for _, s := range w.ships { // nobody tells the keeper of a term that is none of its own
			s.host.SetMembers([]frame.GatewayID{w.owner.id, keeper.id})
		}
		w.owner.host.Acquire(0, w.epoch)
		w.follow()
		for _, s := range w.ships {
			s.route(w.owner, w.epoch)
		}
		w.owner.say()
		w.settled()

		w.mu.Lock()
		w.ships = fleet
		w.mu.Unlock()
		session := w.link(former.id, keeper.id).cut()
		former.host.Parted(keeper.id, session-1)
		published := former.host.Stats().Publishes // it still has its lease, as far as it knows
		former.host.FromGateway(former.id, 0, w.epoch-1, &frame.Publish{App: "app", Name: "room", Req: 1 << 40, ID: "late"})
		w.settled()
		if former.host.Stats().Publishes != published {
			t.Error("an owner of the past acknowledges a publish")
		}
		former.lease.lost.Store(true)
		w.settled()
		w.sink(former)

		w.owner.say()
		w.settled()
		if len(w.owner.asked) > 0 {
			t.Error("a publish waits for a replica that is not kept any more")
		}
		w.sink(w.owner)
		w.commit(keeper, true)
		w.rest()
	})
}

// The session with a replica ends when it is about to be in sync. The log does not name it then, so it is no reason to acknowledge what
// waits.
func TestReplicaThatIsNearlyInSync(t *testing.T) {
	inSea(t, 3, func(t *testing.T, w *sea) {
		a, b := w.owner, w.follower
		a.say()
		w.settled()
		w.log.cutOff(a.id)
		w.sever(b)
		w.followBy()
		a.say()
		synctest.Wait()
		var ends sync.Once
		w.onHost = func(m frame.ToHost) {
			if m, ok := m.(*frame.Copied); ok && m.Serial == "" {
				ends.Do(func() { w.link(a.id, b.id).cut() })
			}
		}
		w.follow()
		w.settled()
		if a.unanswered() != 1 {
			t.Error("a publish is acknowledged of which nobody else will know")
		}
		w.log.cutOff(frame.GatewayID{})
		w.settled()
		if a.unanswered() != 0 {
			t.Error("a publish waits for a replica that the log does not name")
		}
		w.follow()
		w.rest()
	})
}

// All replicas are in sync again when the next owner serves, without being sent everything anew: two owners may die in a row.
func TestReplicasStayInSync(t *testing.T) {
	inSea(t, 3, func(t *testing.T, w *sea) {
		for _, s := range w.ships {
			s.host.cfg.Replicas, s.host.replication.Replicas = 2, 2
		}
		w.follow()
		for range 50 {
			w.owner.say()
		}
		w.settled()
		old := 0
		w.onHost = func(m frame.ToHost) {
			if m, ok := m.(*frame.CopyPart); ok && m.Old {
				w.mu.Lock()
				old += len(m.Deliveries)
				w.mu.Unlock()
			}
		}
		record, _ := w.log.Record(0, 0)
		if len(record.InSync) != 3 {
			t.Fatalf("in sync: %+v", record)
		}
		for range 2 {
			former := w.owner
			former.say()
			w.sink(former)
			next := w.ships[slices.IndexFunc(w.ships, func(s *ship) bool { _, ok := record.Find(s.id); return ok })]
			w.commit(next, true)
			for !next.host.Opened(0, w.epoch) {
				time.Sleep(time.Millisecond)
			}
		}
		if old > 5 {
			t.Errorf("%d old publishes were sent, of 52", old)
		}
		w.onHost = nil
		w.rest()
	})
}

// An owner takes no message that a replica has no room for. Disks of other nodes do not matter.
func TestReplicaDiskIsFull(t *testing.T) {
	sail(t, 3, true, func(t *testing.T, w *sea) {
		a := w.owner
		a.disk.SetFullAt(w.follower.id.Node)
		a.say()
		w.settled()
		if a.unanswered() != 1 {
			t.Error("a message is taken for which the replica has no room")
		}
		for _, s := range w.ships {
			if s != a && s != w.follower {
				a.disk.SetFullAt(s.id.Node)
			}
		}
		w.settled()
		if a.unanswered() != 0 {
			t.Error("a message is refused, though owner and replica have room")
		}
	})
}
