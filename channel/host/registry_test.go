package host

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// inPartition makes names that belong to a partition.
func inPartition(part uint32, partitions, n int) []frame.Position {
	var all []frame.Position
	for i := 0; len(all) < n; i++ {
		app, name := fmt.Sprintf("app%d", i%3), fmt.Sprintf("room-%d", i)
		if hash := ring.Hash(app, name); ring.Partition(hash, partitions) == part {
			all = append(all, frame.Position{Hash: hash, App: app, Name: name})
		}
	}
	return all
}

func walk(r *registry, after frame.Position) (names []string) {
	r.after(after, func(a *activation) bool {
		names = append(names, a.state.Name())
		return true
	})
	return names
}

func walkApp(r *registry, app string, after frame.Position) (names []string) {
	r.ofAppAfter(app, after, func(a *activation) bool {
		names = append(names, a.state.Name())
		return true
	})
	return names
}

func comparePositions(a, b frame.Position) int {
	return cmp.Or(cmp.Compare(a.Hash, b.Hash), cmp.Compare(a.App, b.App), cmp.Compare(a.Name, b.Name))
}

func TestRegistryFindsAndWalksInOrder(t *testing.T) {
	for _, partitions := range []int{1, 3, 128} {
		part := uint32(partitions - 1)
		r := newRegistry(partitions)
		rnd := rand.New(rand.NewPCG(1, uint64(partitions)))
		places := inPartition(part, partitions, 2000)
		model := map[frame.Position]*activation{}
		for range 12000 {
			pos := places[rnd.IntN(len(places))]
			if model[pos] == nil || rnd.IntN(8) == 0 {
				a := &activation{state: channel.NewState(pos.App, pos.Name, nil, channel.Stamp{})}
				r.put(pos, a)
				model[pos] = a
			} else if rnd.IntN(2) == 0 {
				r.remove(model[pos])
				delete(model, pos)
			}
			if got := r.find(pos); got != model[pos] {
				t.Fatalf("found %p, want %p", got, model[pos])
			}
		}
		if r.n != len(model) || len(r.buckets) < 16 {
			t.Fatalf("%d entries in %d buckets, want %d", r.n, len(r.buckets), len(model))
		}
		var sorted []frame.Position
		for pos := range model {
			sorted = append(sorted, pos)
		}
		slices.SortFunc(sorted, comparePositions)
		for _, from := range []int{-1, 0, 7, len(sorted) / 2, len(sorted) - 1} {
			var want []string
			after := frame.Position{}
			if from >= 0 {
				after = sorted[from]
			}
			for _, pos := range sorted[from+1:] {
				want = append(want, pos.Name)
			}
			if got := walk(&r, after); !slices.Equal(got, want) {
				t.Fatalf("%d partitions: walk after entry %d differs: %d names, want %d", partitions, from, len(got), len(want))
			}
			for _, app := range []string{"app0", "app1", "app2", "absent"} { // a cursor may name a channel of any app
				want = nil
				for _, pos := range sorted[from+1:] {
					if pos.App == app {
						want = append(want, pos.Name)
					}
				}
				if got := walkApp(&r, app, after); !slices.Equal(got, want) {
					t.Fatalf("%d partitions: walk of %s after entry %d differs: %d names, want %d", partitions, app, from, len(got), len(want))
				}
			}
		}
		for _, a := range model {
			r.remove(a)
		}
		if r.n != 0 || len(r.buckets) != 1 || !r.byApp.Empty() {
			t.Fatalf("emptied: %d entries in %d buckets", r.n, len(r.buckets))
		}
	}
}

func TestRegistryOrdersNamesOfOneHash(t *testing.T) {
	r := newRegistry(1)
	for _, name := range []string{"c", "a", "b"} {
		for _, app := range []string{"y", "x"} {
			r.put(frame.Position{Hash: 42, App: app, Name: name}, &activation{state: channel.NewState(app, name, nil, channel.Stamp{})})
		}
	}
	var got []string
	r.all(func(a *activation) bool { got = append(got, a.state.App()+a.state.Name()); return true })
	if fmt.Sprint(got) != "[xa xb xc ya yb yc]" {
		t.Fatal(got)
	}
	if got := walkApp(&r, "y", frame.Position{Hash: 42, App: "y", Name: "a"}); fmt.Sprint(got) != "[b c]" {
		t.Fatal(got)
	}
}

func TestRegistryLeavesASuccessorAlone(t *testing.T) {
	r := newRegistry(1)
	pos := frame.Position{Hash: ring.Hash("a", "n"), App: "a", Name: "n"}
	old, next := &activation{state: channel.NewState("a", "n", nil, channel.Stamp{})}, &activation{state: channel.NewState("a", "n", nil, channel.Stamp{})}
	r.put(pos, old)
	r.put(pos, next)
	r.remove(old)
	if r.find(pos) != next || r.n != 1 {
		t.Fatal("the successor was removed")
	}
}
