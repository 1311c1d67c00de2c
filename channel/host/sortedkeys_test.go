package host

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortedKeysMatchASortedSlice(t *testing.T) {
	for _, distinct := range []uint64{3, 500, 1 << 60} { // with 3, equal keys span several blocks
		var s sortedKeys
		var model []uint64
		rnd := rand.New(rand.NewPCG(1, distinct))
		for step := 0; step < 4000 || len(model) > 0; step++ {
			if step < 4000 && (len(model) == 0 || rnd.IntN(4) > 0) {
				key := rnd.Uint64N(distinct)
				i, _ := slices.BinarySearch(model, key)
				model = slices.Insert(model, i, key)
				s.add(key)
			} else {
				i := rnd.IntN(len(model))
				s.remove(model[i])
				model = slices.Delete(model, i, i+1)
			}
			if step%50 != 0 {
				continue
			}
			first, last := rnd.Uint64N(distinct), rnd.Uint64N(distinct)
			want := slices.Compact(slices.DeleteFunc(slices.Clone(model), func(key uint64) bool { return key < first || key > last }))
			if got := slices.Collect(s.between(first, last)); !slices.Equal(got, want) || !slices.Equal(slices.Concat(s.blocks...), model) {
				t.Fatalf("%d distinct keys, step %d: %d keys from %d to %d, want %d", distinct, step, len(got), first, last, len(want))
			}
		}
		if len(s.blocks) != 0 {
			t.Errorf("the empty set has %d blocks", len(s.blocks))
		}
	}
}

// An idle channel takes about 400 bytes, and the index may add 3% to that.
func TestSortedKeysAreCompact(t *testing.T) {
	const n = 20_000
	var s sortedKeys
	rnd := rand.New(rand.NewPCG(1, 2))
	for range n {
		s.add(rnd.Uint64())
	}
	bytes := 24 * cap(s.blocks)
	for _, block := range s.blocks {
		bytes += 8 * cap(block)
	}
	if bytes > 10*n {
		t.Errorf("a key takes %.1f bytes, want at most 10", float64(bytes)/n)
	}
}
