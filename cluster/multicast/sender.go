package multicast

import (
	"log/slog"
	"slices"
	"sync"
)

// sender keeps a destination for each member in another region.
type sender struct {
	self Peer
	home string // this node's region
	net  Network
	log  *slog.Logger

	// mu guards the maps. Its read lock is held during a plain send, so that no plain frame can follow the start of a stream. For the same
	// reason, a destination remains until its boot is no longer a member.
	mu           sync.RWMutex
	regions      map[string]*region // never shrinks, because regions hold the counters
	destinations map[Peer]*destination
}

func (s *sender) send(to Peer, encode func() []byte, plain func(Peer) bool) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if d := s.destinations[to]; d != nil {
		return d.region.send(d, encode())
	}
	return plain(to)
}

func (s *sender) multicast(to []Peer, encode func() []byte, plain func(Peer) bool) (unsent int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	remote := make([]*destination, 0, 32)
	for _, peer := range to {
		if d := s.destinations[peer]; d != nil {
			remote = append(remote, d)
		} else if !plain(peer) {
			unsent++
		}
	}
	if len(remote) == 0 {
		return unsent
	}
	payload := encode()
	for len(remote) > 0 {
		r, n := remote[0].region, 0
		for i, d := range remote {
			if d.region == r {
				remote[i], remote[n] = remote[n], d
				n++
			}
		}
		unsent += r.multicast(remote[:n], payload)
		remote = remote[n:]
	}
	return unsent
}

func (s *sender) acknowledged(from Peer, a ack) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if d := s.destinations[from]; d != nil {
		d.region.acknowledged(d, a)
	}
}

// tick is the only writer of the maps, so it reads them without the lock.
func (s *sender) tick(now ticks) {
	if s.home == "" {
		return
	}
	live := map[Peer]bool{}
	for _, m := range s.net.Members() {
		live[m.Peer] = true
		if d := s.destinations[m.Peer]; d != nil {
			d.leaving = m.Leaving
		} else if m.Region != "" && m.Region != s.home && s.net.Session(m.Peer) != 0 {
			s.add(m)
		}
	}
	for peer, d := range s.destinations {
		if !live[peer] {
			s.remove(d)
		}
	}
	for _, r := range s.regions {
		r.tick(now)
	}
}

func (s *sender) add(m Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.regions[m.Region]
	if r == nil {
		r = &region{net: s.net, log: s.log.With("region", m.Region)}
		s.regions[m.Region] = r
	}
	d := &destination{Peer: m.Peer, region: r, leaving: m.Leaving, weight: rendezvousWeight(s.self.Node, m.Node)}
	if d.slot = slices.Index(r.slots, nil); d.slot < 0 {
		d.slot, r.slots = len(r.slots), append(r.slots, nil)
	}
	r.slots[d.slot], s.destinations[m.Peer] = d, d
}

func (s *sender) remove(d *destination) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.region.remove(d)
	delete(s.destinations, d.Peer)
}

func (s *sender) stats() (total Stats) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, r := range s.regions {
		r.addStats(&total)
	}
	return total
}
