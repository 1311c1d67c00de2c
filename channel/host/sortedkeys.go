package host

import (
	"iter"
	"slices"
	"sort"
)

// sortedKeys is an ordered multiset. It is a list of sorted blocks, so an insertion moves at most one block. A key takes about 9 bytes, and
// the garbage collector does not scan them. The zero value is empty.
type sortedKeys struct {
	blocks [][]uint64 // none is empty
}

const (
	blockMax    = 256 // a block of this many keys is split
	blockGrowth = 8   // a full block grows by this many keys, because doubling would waste a quarter of the memory
)

// seek returns the position of the first key that is not less than key. block is len(s.blocks) if there is none.
func (s *sortedKeys) seek(key uint64) (block, i int) {
	block = sort.Search(len(s.blocks), func(b int) bool { return s.blocks[b][len(s.blocks[b])-1] >= key })
	if block < len(s.blocks) {
		i, _ = slices.BinarySearch(s.blocks[block], key)
	}
	return block, i
}

func (s *sortedKeys) add(key uint64) {
	if len(s.blocks) == 0 {
		s.blocks = [][]uint64{{key}}
		return
	}
	b, i := s.seek(key)
	if b == len(s.blocks) {
		b, i = b-1, len(s.blocks[b-1])
	}
	block := s.blocks[b]
	if len(block) == cap(block) {
		block = resized(block)
	}
	if block = slices.Insert(block, i, key); len(block) < blockMax {
		s.blocks[b] = block
		return
	}
	s.blocks = slices.Replace(s.blocks, b, b+1, resized(block[:blockMax/2]), resized(block[blockMax/2:]))
}

// remove removes one occurrence of a key, which must be in the set.
func (s *sortedKeys) remove(key uint64) {
	b, i := s.seek(key)
	switch block := slices.Delete(s.blocks[b], i, i+1); {
	case len(block) == 0:
		s.blocks = slices.Delete(s.blocks, b, b+1)
	case cap(block) > 2*(len(block)+blockGrowth):
		s.blocks[b] = resized(block)
	default:
		s.blocks[b] = block
	}
}

// resized returns a copy of a block with room for at least blockGrowth more keys.
func resized(block []uint64) []uint64 {
	return append(slices.Grow([]uint64(nil), len(block)+blockGrowth), block...)
}

// between yields the distinct keys from first to last, inclusive, in order.
func (s *sortedKeys) between(first, last uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		previous, started := uint64(0), false
		for b, i := s.seek(first); b < len(s.blocks); b, i = b+1, 0 {
			for _, key := range s.blocks[b][i:] {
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
