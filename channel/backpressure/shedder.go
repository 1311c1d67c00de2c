// Package backpressure keeps an owner's frames from piling up on a slow link to a gateway.
//
// Publishers cannot be made to wait for every subscriber, so the owner sheds load instead. It skips deliveries of the heaviest channels
// and refuses large reads of the heaviest apps. Both are recoverable: the gateway fetches skipped messages at the pace of its link, and
// repeats refused reads.
package backpressure

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/host"
)

// Config configures a Shedder.
type Config struct {
	Gateways    host.Gateways
	Multicaster host.Multicaster // optional
	// Backlog describes the link to a node.
	Backlog func(node string) Backlog
}

// Backlog is link.Backlog.
type Backlog struct {
	Delay  time.Duration
	Rate   float64
	Loaded bool
	Busy   bool
	Full   bool
}

// Stats are counters since New.
type Stats struct {
	SkippedDeliveries uint64
	DeferredReads     uint64
}

// Shedder implements host.Gateways and host.Multicaster on top of another implementation.
type Shedder struct {
	cfg               Config
	wake              chan struct{}
	skipped, deferred atomic.Uint64

	mu    sync.Mutex
	links map[frame.GatewayID]*congestedLink
}

// New returns a Shedder, which needs Run.
func New(cfg Config) *Shedder {
	return &Shedder{cfg: cfg, wake: make(chan struct{}, 1), links: map[frame.GatewayID]*congestedLink{}}
}

// Stats reads the counters.
func (s *Shedder) Stats() Stats { return Stats{s.skipped.Load(), s.deferred.Load()} }

// ToGateway implements host.Gateways.
func (s *Shedder) ToGateway(to frame.GatewayID, part uint32, epoch uint64, m frame.ToGateway) bool {
	if d, ok := m.(*frame.Delivery); ok {
		if s.skips(to, part, epoch, d) {
			return true
		}
	} else if read := frame.ReadOf(m); read.Bytes >= smallRead && s.defers(to, read) {
		m = frame.RefuseRead(m)
	}
	return s.cfg.Gateways.ToGateway(to, part, epoch, m)
}

// Multicaster returns the Shedder, or nil if Config.Multicaster is.
func (s *Shedder) Multicaster() host.Multicaster {
	if s.cfg.Multicaster == nil {
		return nil
	}
	return s
}

// Multicast implements host.Multicaster. It overwrites to.
func (s *Shedder) Multicast(to []frame.GatewayID, part uint32, epoch uint64, d *frame.Delivery) int {
	kept := to[:0]
	for _, id := range to {
		if !s.skips(id, part, epoch, d) {
			kept = append(kept, id)
		}
	}
	return s.cfg.Multicaster.Multicast(kept, part, epoch, d)
}

func (s *Shedder) skips(to frame.GatewayID, part uint32, epoch uint64, d *frame.Delivery) bool {
	b := s.cfg.Backlog(to.Node)
	if !b.Full && (b.Rate == 0 || b.Delay < trackDelay) || !d.Skippable() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.link(to).skips(b, part, epoch, d) {
		return false
	}
	s.skipped.Add(1)
	return true
}

func (s *Shedder) defers(to frame.GatewayID, read frame.Read) bool {
	b := s.cfg.Backlog(to.Node)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.link(to).defers(b, read) {
		return false
	}
	s.deferred.Add(1)
	return true
}

// link returns the state of a link, which it creates if necessary. The caller holds mu.
func (s *Shedder) link(to frame.GatewayID) *congestedLink {
	l := s.links[to]
	if l == nil {
		l = &congestedLink{apps: map[string]*appLoad{}}
		s.links[to] = l
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
	return l
}

// Run notifies gateways of skipped deliveries and ages the measurements, until ctx ends.
func (s *Shedder) Run(ctx context.Context) {
	var next <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-next:
			if next = nil; !s.endPeriod() {
				continue
			}
		}
		if next == nil {
			next = time.After(period)
		}
	}
}

// endPeriod reports whether any link is still being tracked.
func (s *Shedder) endPeriod() bool {
	notices := map[frame.GatewayID][]notice{}
	s.mu.Lock()
	for to, l := range s.links {
		if notices[to] = l.endPeriod(); len(l.apps) == 0 {
			delete(s.links, to)
		}
	}
	more := len(s.links) > 0
	s.mu.Unlock()
	for to, list := range notices {
		for _, n := range list {
			s.cfg.Gateways.ToGateway(to, n.part, n.epoch, &n.Skipped) // if the session is over, the next one reveals the gap
		}
	}
	return more
}
