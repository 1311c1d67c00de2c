package node_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/transport/dispatch"
)

// The parts a machine can have when its power fails.
type part string

const (
	partOwner  part = "owner"            // of the channel; another leads
	partLeader part = "leader"           // another owns the channel
	partBoth   part = "owner and leader" // and others are there to take over
	partSingle part = "single node"      // there are no others
)

// points are all steps, before and after, on the way to occupied and to vacated.
func points() (all []point) {
	both := []step{countChange, proposing, committing, applying, sending, acknowledged, cursorCommit}
	for _, kind := range []dispatch.Kind{dispatch.Occupied, dispatch.Vacated} {
		steps := both
		if kind == dispatch.Vacated {
			steps = slices.Concat([]step{delayStart, delayExpiry}, both)
		}
		for _, s := range steps {
			all = append(all, point{s, false, kind}, point{s, true, kind})
		}
	}
	return all
}

// TestPowerFailsAtEveryStep ends the owner of a channel, the leader, a node that is both, or a cluster of one, at each
// instant that could matter on the way of an occupied and of a vacated from the client to the receiver and the cursor. The
// machine comes back later. However it falls, in the end the log, the state of every node and the receiver's table must
// say what the clients did: no less, and nothing else.
func TestPowerFailsAtEveryStep(t *testing.T) {
	for _, victim := range []part{partOwner, partLeader, partBoth, partSingle} {
		for _, p := range points() {
			t.Run(fmt.Sprintf("%s/%s", victim, p), func(t *testing.T) {
				nodes := 3
				if victim == partSingle {
					nodes = 1
				}
				withWorld(t, nodes, func(w *world) { powerFails(w, victim, p) })
			})
		}
	}
}

func powerFails(w *world, as part, p point) {
	c := w.casting(as == partBoth || as == partSingle)
	victim := c.owner
	if as == partLeader {
		victim = c.leader
	}
	other, g := w.newGuest(c.gateway), w.newGuest(c.gateway)
	defer other.close()
	defer g.close()

	other.attach(stays)
	other.attach(early)
	other.holds(stays)
	other.holds(early)
	other.detach(early)
	w.backend.hears("vacated", early)
	was := map[string][]string{stays: {"occupied"}, early: {"occupied", "vacated"}}
	time.Sleep(time.Second) // cursors

	if p.kind == dispatch.Vacated {
		g.attach(w.probe)
		g.holds(w.probe)
		w.backend.hears("occupied", w.probe)
		time.Sleep(time.Second)
	}
	w.arm(p, victim, c.leader)
	if p.kind == dispatch.Occupied {
		g.attach(w.probe)
	} else {
		g.detach(w.probe)
	}
	select {
	case <-w.struck:
	case <-time.After(time.Minute):
		w.T.Fatalf("%v was not reached", p)
	}
	time.Sleep(3 * time.Second)
	if as != partSingle && p.kind == dispatch.Occupied {
		g.holds(w.probe) // without the victim
	}
	victim.Wait()
	victim.Start()
	w.AwaitReady()
	if p.kind == dispatch.Occupied {
		g.holds(w.probe)
		time.Sleep(10 * time.Second)
		was[w.probe] = []string{"occupied"}
		w.oracle(was)
		g.detach(w.probe)
	}
	w.backend.hears("vacated", w.probe)
	time.Sleep(10 * time.Second)
	was[w.probe] = []string{"occupied", "vacated"}
	w.oracle(was)
}
