package peraddress

import "sync/atomic"

const (
	cacheSets = 1 << 12
	cacheWays = 8 // one cache line
)

// hashCache is a set-associative cache of non-zero hashes. It evicts a hash only when its whole set is full, so two
// hashes that collide do not displace each other. Lookups need no lock, but calls of add must not overlap.
type hashCache [cacheSets][cacheWays]atomic.Uint64

func (c *hashCache) set(h uint64) *[cacheWays]atomic.Uint64 { return &c[(h>>1)%cacheSets] }

func (c *hashCache) contains(h uint64) bool {
	set := c.set(h)
	for i := range set {
		if set[i].Load() == h {
			return true
		}
	}
	return false
}

func (c *hashCache) add(h uint64) {
	set := c.set(h)
	for i := range set {
		if old := set[i].Load(); old == 0 || old == h {
			set[i].Store(h)
			return
		}
	}
	set[(h>>32)%cacheWays].Store(h)
}
