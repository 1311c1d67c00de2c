package workers

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestGroupsShareAQuota(t *testing.T) {
	w, quotas := newWorld(t), []Quota{{"app/app", 2}}
	w.must(Command{Op: OpLimit, Quotas: quotas})
	w.must(Command{Op: OpCreate, Group: "other", Prefix: "job:", Quotas: quotas})
	w.join("a", 10)
	w.must(Command{Op: OpJoin, Group: "other", Worker: "b", Capacity: 10})
	for _, name := range []string{"feed:1", "feed:2", "job:1", "feed:3"} {
		w.nowMs++
		w.occupy(name)
	}
	expect := func(want string) {
		t.Helper()
		g, _ := w.Group("app", "g")
		other, _ := w.Group("app", "other")
		if got := fmt.Sprintf("%d+%d %s", g.Assigned, other.Assigned, g.LimitedBy); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect("2+0 app/app")
	w.State = reload(t, w.State)
	token := w.group("app", "g").tasks["feed:1"].Token
	w.vacate("feed:1")
	expect("1+0 app/app") // the job is still stopping
	w.update("a", false, Release{Token: token})
	expect("1+1 app/app") // job:1 has waited longer than feed:3
	w.must(Command{Op: OpLimit, Quotas: []Quota{{"app/app", 1}}})
	expect("1+1 app/app")
	w.must(Command{Op: OpLimit})
	expect("2+1 ")
}

// A replica that is restored from snapshots has the groups of a pool in another order, and must still assign alike.
func TestQuotasInRandomHistories(t *testing.T) {
	groups := []string{"z", "g", "a"}
	for seed := range uint64(20) {
		rng, w, replica := rand.New(rand.NewPCG(seed, 0)), newWorld(t), newWorld(t)
		for step := range 200 {
			id, name, choice := groups[rng.IntN(3)], fmt.Sprint("feed:", rng.IntN(4)), rng.IntN(8)
			for _, w := range []*world{w, replica} {
				w.must(Command{Op: OpCreate, Group: id, Prefix: "feed:"})
				w.must(Command{Op: OpLimit, Group: id, Quotas: []Quota{{"group/" + id, 3}, {"account/x", 5}}})
				switch _, occupied := w.occupied[name]; {
				case choice < 3 && occupied:
					w.vacate(name)
				case choice < 3:
					w.occupy(name)
				case choice < 6:
					w.must(Command{Op: OpJoin, Group: id, Worker: "w", Capacity: 4})
				default:
					w.must(Command{Op: OpLeave, Group: id, Worker: "w"})
				}
			}
			if replica.State = reload(t, replica.State); !bytes.Equal(encode(w.State), encode(replica.State)) {
				t.Fatalf("seed %d, step %d: the replica has diverged", seed, step)
			}
			total, assignable := 0, false
			for _, g := range w.Groups("app") {
				total, assignable = total+g.Held, assignable || g.Workers > 0 && g.Held < 3 && len(w.group("app", g.ID).waiting) > 0
				if g.Held > 3 {
					t.Fatalf("seed %d: %+v exceeds its quota", seed, g)
				}
			}
			if total > 5 || total < 5 && assignable {
				t.Fatalf("seed %d: the shared quota of 5 is exceeded or unused: %+v", seed, w.Groups("app"))
			}
		}
	}
}
