package peraddress

import "testing"

func TestHashCacheKeepsCollidingHashes(t *testing.T) {
	var c hashCache
	colliding := func(i int) uint64 { return uint64(i)<<32 | 1 }
	kept := func(n int) (count int) {
		for i := range n {
			if c.contains(colliding(i)) {
				count++
			}
		}
		return count
	}
	for i := range cacheWays {
		c.add(colliding(i))
		c.add(colliding(i))
	}
	if got := kept(cacheWays + 1); got != cacheWays {
		t.Fatalf("the cache has %d of %d colliding hashes", got, cacheWays)
	}
	c.add(colliding(cacheWays))
	if got := kept(cacheWays + 1); got != cacheWays || !c.contains(colliding(cacheWays)) {
		t.Errorf("adding to a full set left %d hashes, want %d with the new one", got, cacheWays)
	}
}
