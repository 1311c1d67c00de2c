package keyset

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func (v View) all() (keys []uint64, capacity int) {
	for _, b := range v.blocks {
		keys, capacity = append(keys, b.keys...), capacity+cap(b.keys)
	}
	return keys, capacity
}

func TestSetMatchesASortedSlice(t *testing.T) {
	for _, distinct := range []uint64{3, 500, 1 << 60} { // with 3, equal keys span several blocks
		var s Set
		var snapshot View
		var model, modelAtSnapshot []uint64
		rnd := rand.New(rand.NewPCG(1, distinct))
		for step := 0; step < 4000 || len(model) > 0; step++ {
			if step < 4000 && (len(model) == 0 || rnd.IntN(4) > 0) {
				key := rnd.Uint64N(distinct)
				i, _ := slices.BinarySearch(model, key)
				model = slices.Insert(model, i, key)
				s.Add(key)
			} else {
				i := rnd.IntN(len(model))
				s.Remove(model[i])
				model = slices.Delete(model, i, i+1)
			}
			if step%50 != 0 {
				continue
			}
			first, last := rnd.Uint64N(distinct), rnd.Uint64N(distinct)
			want := slices.Compact(slices.DeleteFunc(slices.Clone(model), func(key uint64) bool { return key < first || key > last }))
			if got := slices.Collect(s.Between(first, last)); !slices.Equal(got, want) {
				t.Fatalf("%d distinct keys, step %d: %d keys from %d to %d, want %d", distinct, step, len(got), first, last, len(want))
			}
			if keys, capacity := s.all(); !slices.Equal(keys, model) || capacity != s.capacity {
				t.Fatalf("%d distinct keys, step %d: the content or the capacity is wrong", distinct, step)
			}
			if keys, _ := snapshot.all(); !slices.Equal(keys, modelAtSnapshot) {
				t.Fatalf("%d distinct keys, step %d: the snapshot has changed", distinct, step)
			}
			if rnd.IntN(3) == 0 {
				snapshot, modelAtSnapshot = s.Snapshot(), slices.Clone(model)
			}
		}
		if !s.Empty() {
			t.Errorf("the empty set has %d blocks", len(s.blocks))
		}
	}
}

// An idle channel takes about 400 bytes, and the index may add 3% to that.
func TestSetIsCompact(t *testing.T) {
	const n = 20_000
	var s Set
	rnd := rand.New(rand.NewPCG(1, 2))
	for range n {
		s.Add(rnd.Uint64())
	}
	if s.Bytes() > 10*n {
		t.Errorf("a key takes %.1f bytes, want at most 10", float64(s.Bytes())/n)
	}
}
