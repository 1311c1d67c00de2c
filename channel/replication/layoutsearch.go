package replication

import (
	"math"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// layoutSearch assembles a partition's history after the number of partitions has changed. It asks all members for their replicas of the
// previous partitions that overlap this one, and downloads the best replica of each. The result is incomplete if one of them has no
// complete replica, or if an earlier term has already served this partition.
type layoutSearch struct {
	poll
	timeout
	env   *env
	epoch uint64

	sources []layoutSource
	timers  timerSet // from the owners of the sources
	served  bool     // an earlier term has served this partition

	result   *localReplica // set when the download begins
	page     uint64        // the number of the last page that was requested
	inFlight bool          // that page has not arrived
	permit   permit
}

// layoutSource is one partition of the previous layout, with its best replica.
type layoutSource struct {
	part     uint32
	rank     uint64 // 0 if no member has a replica
	complete bool
	node     frame.GatewayID
	cursor   frame.PastPlace
	done     bool
}

func newLayoutSearch(e *env, epoch uint64) *layoutSearch {
	s := &layoutSearch{env: e, epoch: epoch}
	s.extend(e.Now(), requestTimeout)
	return s
}

// isFirstTerm reports whether no earlier term can have served under this layout.
func (s *layoutSearch) isFirstTerm() bool { return s.epoch <= s.env.layout.Began }

// step returns the history when the search is over, and nil until then. servedHere is set if this node knows of an earlier term that served.
func (s *layoutSearch) step(servedHere, registered bool) *localReplica {
	if s.result != nil && slices.ContainsFunc(s.sources, s.isOrphaned) {
		s.permit.release()
		*s = *newLayoutSearch(s.env, s.epoch) // another member may have a replica too
	}
	if s.result == nil && !s.locate(servedHere, registered) {
		return nil
	}
	for i := range s.sources {
		if src := &s.sources[i]; !src.done && !s.download(src) {
			return nil
		}
	}
	s.permit.release()
	s.result.complete = s.result.complete && !s.served
	return s.result
}

// isOrphaned reports whether the node that a source is downloaded from has died.
func (s *layoutSearch) isOrphaned(src layoutSource) bool {
	return !src.done && src.complete && src.node != s.env.Self && !s.env.host.IsLive(src.node)
}

// locate finds the best replica of each source, and reports whether the download can begin.
func (s *layoutSearch) locate(servedHere, registered bool) bool {
	e, now := s.env, s.env.Now()
	if !registered {
		s.giveUpAt = now + requestTimeout
	}
	if s.stream == 0 || now >= s.retryAt {
		s.poll, s.sources, s.retryAt = poll{stream: e.nextStream()}, nil, now+requestRetry
		first, last := ring.Overlap(e.id, e.layout.Partitions, len(e.layout.Before))
		for part := first; part <= last; part++ {
			s.sources = append(s.sources, layoutSource{part: part})
		}
		replicas, timers := previousLayout{e}.offer()
		s.timers = timers
		s.consider(e.Self, replicas)
		s.served = !s.isFirstTerm() && (servedHere || e.host.LayoutSettled())
		if !s.isConclusive() {
			s.broadcast(e, s.epoch, func() frame.ToHost { return &frame.PastAsk{Stream: s.stream, Layout: e.layout.Began} })
		}
	}
	if !s.isConclusive() && now < s.giveUpAt && (!registered || !s.answered(e)) {
		return false
	}
	s.result = &localReplica{label: label{epoch: s.epoch - 1}, source: e.Self, complete: true, history: e.host.NewHistory("", "")}
	s.extend(now, requestTimeout)
	return true
}

// isConclusive reports whether no answer can improve the result, because the previous owners' own histories have all been found.
func (s *layoutSearch) isConclusive() bool { return s.isFirstTerm() && s.foundAllOwners() }

func (s *layoutSearch) foundAllOwners() bool {
	return !slices.ContainsFunc(s.sources, func(src layoutSource) bool { return src.rank != ownerRank })
}

// receivedTimers handles the timers that precede a member's list of replicas. s may be nil.
func (s *layoutSearch) receivedTimers(m *frame.Left) {
	if s != nil && s.stream == m.Stream {
		s.timers.receive(m)
	}
}

// inheritedTimers returns the timers that a finished search has found. They are outdated if an earlier term has served the partition.
func (s *layoutSearch) inheritedTimers() timerSet {
	if s.served {
		return timerSet{lost: true}
	}
	return timerSet{channels: s.timers.channels, lost: s.timers.lost || !s.foundAllOwners()}
}

// consider compares a node's replicas with the best ones so far.
func (s *layoutSearch) consider(node frame.GatewayID, replicas []frame.PastCopy) {
	for _, r := range replicas {
		for i := range s.sources {
			if src := &s.sources[i]; src.part == r.Part && outranks(r.Complete, r.Of, src.complete, src.rank) {
				src.rank, src.complete, src.node = r.Of, r.Complete, node
			}
		}
	}
}

// offered handles a member's list of replicas. s may be nil.
func (s *layoutSearch) offered(from frame.GatewayID, m *frame.PastHave) {
	if s == nil || s.stream != m.Stream || s.result != nil {
		return
	}
	delete(s.waiting, from)
	s.served = s.served || m.Served && !s.isFirstTerm()
	s.consider(from, m.Copies)
	s.extend(s.env.Now(), requestTimeout)
}

// download requests the next page of a source, and reports whether the source is finished.
func (s *layoutSearch) download(src *layoutSource) bool {
	e, now := s.env, s.env.Now()
	switch {
	case src.complete && src.node == e.Self:
		if page := (previousLayout{e}).page(src.part, frame.PastPlace{}, math.MaxInt); page != nil {
			s.add(page)
		} else {
			s.result.complete = false // the previous layout has been discarded
		}
		src.done = true
		return true
	case !src.complete || now >= s.giveUpAt:
		s.result.complete, src.done, s.inFlight = false, true, false
		return true
	case !s.permit.acquire(e, false):
		s.extend(now, requestTimeout)
		return false
	case !s.inFlight:
		s.page++
		s.inFlight = true
		s.extend(now, requestTimeout)
	case now < s.retryAt:
		return false
	default:
		s.retryAt = now + requestRetry
	}
	e.send(src.node, s.epoch, &frame.PastTake{Stream: s.stream, Layout: e.layout.Began, Part: src.part, Page: s.page, After: src.cursor})
	return false
}

// received handles a page of the source that is being downloaded. s may be nil.
func (s *layoutSearch) received(from frame.GatewayID, m *frame.PastPage) {
	if s == nil || s.stream != m.Stream || !s.inFlight || s.page != m.Page {
		return
	}
	i := slices.IndexFunc(s.sources, func(src layoutSource) bool { return !src.done })
	if i < 0 || s.sources[i].part != m.Part || s.sources[i].node != from {
		return
	}
	s.add(m)
	s.inFlight, s.sources[i].cursor, s.sources[i].done = false, m.Next, !m.More
	s.extend(s.env.Now(), requestTimeout)
}

func (s *layoutSearch) add(page *frame.PastPage) {
	h := s.result.history
	h.Raise(page.Since, page.Floor)
	for i := range page.Channels {
		c := &page.Channels[i]
		h.Append(&frame.CopyPart{App: c.App, Name: c.Name, Since: c.Since, Old: true, Deliveries: c.Deliveries})
		h.SetCursor(c.App, c.Name, c.Told)
	}
}
