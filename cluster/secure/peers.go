package secure

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	peersMax = 1024
	// vagueFor is how long a peer must do nothing but end connections to count as one without a secret: one that stops does it, too.
	vagueFor = 5 * time.Second
	// staleAfter is when a refusal is no longer reported. Links and gossip try again sooner.
	staleAfter = 15 * time.Second
)

// peers are those that do not fit. Each is logged once for a reason: one that refuses this node until it fits, one that is refused here
// until the secrets change.
type peers struct {
	log *slog.Logger

	mu      sync.Mutex
	met     map[string]bool     // host and reason of those that were refused here
	refusal map[string]*refused // by the address that was dialed
}

// refused is a peer that refuses this node, or seems to.
type refused struct {
	why          error
	first, last  time.Time
	told, public bool
}

// refused notes that this node refuses a peer.
func (p *peers) refused(from net.Addr, why error) {
	if host, first := p.meet(from, why.Error()); first {
		p.log.Warn("refused a connection to the cluster", "from", host, "reason", why,
			"remedy", "if it is one of your nodes, set its cluster.secrets to that of this node")
	}
}

// offered notes that a peer has a secret while this node has none. It may accept plain text as well.
func (p *peers) offered(from net.Addr) {
	if host, first := p.meet(from, "offer"); first {
		p.log.Info("another node has a cluster secret, but this node has none", "from", host)
	}
}

// meet says whether somebody is met for the first time for a reason. Ports change with each connection.
func (p *peers) meet(from net.Addr, why string) (host string, first bool) {
	host, _, err := net.SplitHostPort(from.String())
	if err != nil {
		host = from.String()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.met[host+" "+why] || len(p.met) >= peersMax {
		return host, false
	}
	if p.met == nil {
		p.met = map[string]bool{}
	}
	p.met[host+" "+why] = true
	return host, true
}

// refuses notes that the node at an address does not let this one in.
func (p *peers) refuses(addr string, why error) {
	now := time.Now()
	p.mu.Lock()
	r := p.refusal[addr]
	if r == nil || r.why != why || now.Sub(r.last) > staleAfter {
		if r == nil && len(p.refusal) >= peersMax {
			p.mu.Unlock()
			return
		}
		if p.refusal == nil {
			p.refusal = map[string]*refused{}
		}
		r = &refused{why: why, first: now, told: r != nil && r.why == why && r.told}
		p.refusal[addr] = r
	}
	r.last = now
	r.public = why != errNoSecret || now.Sub(r.first) >= vagueFor
	tell := r.public && !r.told
	r.told = r.told || tell
	p.mu.Unlock()
	if tell {
		p.log.Warn("another node rejected this node's connection", "address", addr, "reason", why)
	}
}

// forget is for an address that fits, or at which nobody is.
func (p *peers) forget(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.refusal, addr)
}

func (p *peers) forgetAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.met, p.refusal = nil, nil
}

// Refused says which nodes do not let this one into the cluster, and why; "" if there are none.
func (k *Keys) Refused() string {
	if k == nil {
		return ""
	}
	p := &k.peers
	p.mu.Lock()
	defer p.mu.Unlock()
	var list []string
	for addr, r := range p.refusal {
		if r.public && time.Since(r.last) <= staleAfter {
			list = append(list, fmt.Sprintf("%s (%v)", addr, r.why))
		}
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}
