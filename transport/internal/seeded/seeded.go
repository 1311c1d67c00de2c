// Package seeded gives tests that do not use rapid the same reproducible randomness as those that do.
package seeded

import (
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
)

// seed is 0 if the variable is not set. It is read before the tests begin, as in rapid, so that Go's test cache does not depend on it.
var seed, _ = strconv.ParseUint(os.Getenv("RAPID_SEED"), 0, 64)

// Rand returns a generator that is safe for concurrent use. Its seed is RAPID_SEED, which scripts/test sets, and otherwise random.
func Rand() *rand.Rand {
	if seed == 0 {
		return rand.New(&lockedSource{source: rand.NewPCG(rand.Uint64(), 0)})
	}
	return rand.New(&lockedSource{source: rand.NewPCG(seed, 0)})
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
