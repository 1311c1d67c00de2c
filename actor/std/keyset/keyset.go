// Package keyset is a compact ordered multiset of 64-bit keys, for the indexes that find an app's channels.
package keyset

import (
	"iter"
	"slices"
	"sort"
	"unsafe"
)

// Set is a list of sorted blocks, so an insertion moves at most one block. A key takes about 9 bytes, and the garbage collector does not scan
// them. The zero value is empty. It is not safe for concurrent use, but its snapshots are.
type Set struct {
	View
	// Blocks and a list of an earlier generation are shared with a snapshot, and are copied on write.
	generation, listGeneration uint64
	capacity                   int // of all blocks, in keys
}

// View is the content of a Set.
type View struct {
	blocks []block // none is empty
}

type block struct {
	keys       []uint64
	generation uint64
}

const (
	blockMax    = 256 // a block of this many keys is split
	blockGrowth = 8   // a full block grows by this many keys, because doubling would waste a quarter of the memory
)

// Snapshot returns a View that later changes do not affect. It takes constant time.
func (s *Set) Snapshot() View {
	s.generation++
	return s.View
}

// Bytes returns the memory that the keys take.
func (s *Set) Bytes() int { return 8*s.capacity + cap(s.blocks)*int(unsafe.Sizeof(block{})) }

// Add adds an occurrence of a key.
func (s *Set) Add(key uint64) {
	s.ownList()
	if len(s.blocks) == 0 {
		s.blocks, s.capacity = append(s.blocks, block{[]uint64{key}, s.generation}), 1
		return
	}
	b, i := s.seek(key)
	if b == len(s.blocks) {
		b, i = b-1, len(s.blocks[b-1].keys)
	}
	to := &s.blocks[b]
	if to.generation != s.generation || len(to.keys) == cap(to.keys) {
		s.resize(to)
	}
	if to.keys = slices.Insert(to.keys, i, key); len(to.keys) == blockMax {
		s.capacity -= cap(to.keys)
		s.blocks = slices.Replace(s.blocks, b, b+1, s.newBlock(to.keys[:blockMax/2]), s.newBlock(to.keys[blockMax/2:]))
	}
}

// Remove removes one occurrence of a key, which must be in the set.
func (s *Set) Remove(key uint64) {
	s.ownList()
	b, i := s.seek(key)
	from := &s.blocks[b]
	if len(from.keys) == 1 {
		s.capacity -= cap(from.keys)
		s.blocks = slices.Delete(s.blocks, b, b+1)
		return
	}
	if from.generation != s.generation || cap(from.keys) > 2*(len(from.keys)+blockGrowth) {
		s.resize(from)
	}
	from.keys = slices.Delete(from.keys, i, i+1)
}

func (s *Set) ownList() {
	if s.listGeneration != s.generation {
		s.blocks, s.listGeneration = slices.Clone(s.blocks), s.generation
	}
}

func (s *Set) resize(b *block) {
	s.capacity -= cap(b.keys)
	*b = s.newBlock(b.keys)
}

// newBlock returns a copy of some keys with room for at least blockGrowth more.
func (s *Set) newBlock(keys []uint64) block {
	keys = append(slices.Grow([]uint64(nil), len(keys)+blockGrowth), keys...)
	s.capacity += cap(keys)
	return block{keys, s.generation}
}

// Empty reports whether there is no key.
func (v View) Empty() bool { return len(v.blocks) == 0 }

// seek returns the position of the first key that is not less than key. b is len(v.blocks) if there is none.
func (v View) seek(key uint64) (b, i int) {
	b = sort.Search(len(v.blocks), func(b int) bool { keys := v.blocks[b].keys; return keys[len(keys)-1] >= key })
	if b < len(v.blocks) {
		i, _ = slices.BinarySearch(v.blocks[b].keys, key)
	}
	return b, i
}

// Between yields the distinct keys from first to last, inclusive, in order.
func (v View) Between(first, last uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		previous, started := uint64(0), false
		for b, i := v.seek(first); b < len(v.blocks); b, i = b+1, 0 {
			for _, key := range v.blocks[b].keys[i:] {
				if started && key == previous {
					continue
				}
				if key > last || !yield(key) {
					return
				}
				previous, started = key, true
			}
		}
	}
}
