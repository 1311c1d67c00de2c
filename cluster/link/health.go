package link

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

// health tells a peer whose process is gone from one that merely cannot be reached. It follows one link: while a
// process lives, something listens at its address; where a link stood and now connections are refused, it does not.
// Any other failure to connect proves nothing.
//
// Times are of the boottime clock. The zero value is a peer that was never linked.
type health struct {
	boot    string // whom the link stood with; "" before the first
	up      bool
	refused bool          // every attempt since the link broke was refused
	since   time.Duration // first of them
	last    time.Duration // latest of them
}

// linked says that the link stands.
func (h *health) linked(boot string) { *h = health{boot: boot, up: true} }

// broke says that the link is gone, for whatever reason.
func (h *health) broke() { h.up, h.refused = false, false }

// dialed says how an attempt to connect at every known address of the peer failed.
func (h *health) dialed(err error, now time.Duration) {
	switch {
	case h.boot == "" || h.up:
	case !errors.Is(err, syscall.ECONNREFUSED):
		h.refused = false
	case !h.refused:
		h.refused, h.since, h.last = true, now, now
	default:
		h.last = now
	}
}

// gone says that the peer has refused for as long as counts as proof.
func (h *health) gone(long time.Duration) bool { return h.refused && h.last-h.since >= long }

// Gone lists the peers whose process is gone, as far as this node can tell: see health. A peer that still has a
// connection open to here is not.
func (l *Manager) Gone(long time.Duration) []Peer {
	var gone []Peer
	for node, p := range *l.peers.Load() {
		p.mu.Lock()
		if p.in == nil && p.health.gone(long) {
			gone = append(gone, Peer{node, p.health.boot})
		}
		p.mu.Unlock()
	}
	slices.SortFunc(gone, func(a, b Peer) int { return strings.Compare(a.Node, b.Node) })
	return gone
}

// Refusing counts those of the peers that refuse direct connections right now, even if a relay reaches them.
func (l *Manager) Refusing(peers []Peer) int {
	n := 0
	for _, peer := range peers {
		if p := l.peer(peer.Node); p != nil {
			p.mu.Lock()
			if (p.health.refused || p.path.rejected) && p.health.boot == peer.Boot {
				n++
			}
			p.mu.Unlock()
		}
	}
	return n
}

// WhyDown is why there is no link with a peer; nil if that is not known, or if one end refuses it, which is logged already.
func (l *Manager) WhyDown(peer Peer) error {
	l.mu.Lock()
	older := l.older[peer] != 0
	l.mu.Unlock()
	p := l.peer(peer.Node)
	if p == nil || older {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	refused, ok := errors.AsType[*RefusedError](p.failure)
	switch {
	case ok && refused.Reason != refusedNode.String():
		return nil
	case p.failure == nil && p.in == nil:
		return fmt.Errorf("it does not reach this node at %s", l.hello("").addr)
	}
	return p.failure
}
