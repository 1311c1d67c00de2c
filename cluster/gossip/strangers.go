package gossip

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// strangerRounds is the number of join attempts without an answer after which a node of another cluster is forgotten.
const strangerRounds = 3

// strangers remembers which seeds belong to other clusters. Other nodes of such a cluster are ignored, because this node was not
// configured to join them.
type strangers struct {
	mu    sync.Mutex
	seeds map[string][]netip.AddrPort  // what each seed resolved to last
	seen  map[netip.AddrPort]time.Time // when a node of another cluster was last announced at the address of a seed
}

func (s *strangers) resolved(seed string, addrs []netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seeds == nil {
		s.seeds, s.seen = map[string][]netip.AddrPort{}, map[netip.AddrPort]time.Time{}
	}
	s.seeds[seed] = slices.Clone(addrs)
	maps.DeleteFunc(s.seen, func(addr netip.AddrPort, _ time.Time) bool { return !s.isSeed(addr) })
}

// isSeed requires mu.
func (s *strangers) isSeed(addr netip.AddrPort) bool {
	for _, addrs := range s.seeds {
		if slices.Contains(addrs, addr) {
			return true
		}
	}
	return false
}

func (s *strangers) met(addr netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isSeed(addr) {
		s.seen[addr] = time.Now()
	}
}

// ForeignSeeds lists the addresses of the seeds that belong to another cluster, in order.
func (a *Agent) ForeignSeeds() (list []string) {
	known := a.knownAddrs()
	a.strangers.mu.Lock()
	defer a.strangers.mu.Unlock()
	for addr, at := range a.strangers.seen {
		if !known[addr] && time.Since(at) < strangerRounds*a.cfg.RejoinEvery {
			list = append(list, addr.String())
		}
	}
	slices.Sort(list)
	return list
}
