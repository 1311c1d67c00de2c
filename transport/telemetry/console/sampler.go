package console

import (
	"time"

	"innkeeper/actor/std/tokenbucket"
)

// The budget of one viewer. The nodes share it equally, down to the minimum for each.
const (
	clusterRate  = 100 // entries of one class per second
	minNodeRate  = 2
	burstSeconds = 2
	minBurst     = 20
	clusterBytes = 2 << 20 // entries that wait for the next poll
	minNodeBytes = 64 << 10
)

// class is the unit of sampling. Each has its own token bucket, so that a flood of publishes does not hide a refusal.
type class struct {
	kind               Type
	failed, unknownApp bool
}

// sampler keeps a bounded sample of the entries that match a filter. It has no clock and no lock.
type sampler struct {
	nodes   int // that share the budget
	buckets map[class]*tokenbucket.Bucket
	entries []Entry
	bytes   int
	offered uint64 // since the start, including the entries that were not kept
}

func newSampler(nodes int) *sampler {
	return &sampler{nodes: max(nodes, 1), buckets: map[class]*tokenbucket.Bucket{}}
}

// offer keeps a copy of e if its class has a token and the buffer has room. The last quarter of the buffer is reserved for failures.
func (s *sampler) offer(now time.Duration, e *Entry) {
	s.offered++
	c := class{e.Type, e.Failed, e.UnknownApp}
	bucket := s.buckets[c]
	if bucket == nil {
		bucket = new(tokenbucket.Bucket)
		s.buckets[c] = bucket
	}
	rate := max(clusterRate/float64(s.nodes), minNodeRate)
	if _, ok := bucket.Take(now, 1, rate, max(burstSeconds*rate, minBurst)); !ok {
		return
	}
	limit := s.capacity()
	if !e.Failed || e.UnknownApp {
		limit -= limit / 4
	}
	if kept := e.detached(); s.bytes+kept.size() <= limit {
		s.entries, s.bytes = append(s.entries, kept), s.bytes+kept.size()
	}
}

func (s *sampler) capacity() int { return max(clusterBytes/s.nodes, minNodeBytes) }

// drain empties the buffer.
func (s *sampler) drain() sample {
	out := sample{Entries: s.entries, Offered: s.offered}
	s.entries, s.bytes = nil, 0
	return out
}

// sample is a node's answer to a poll.
type sample struct {
	Watch   string // changes when the node has restarted the watch, and with it the count
	Entries []Entry
	Offered uint64
}

// tally follows the samples of one node.
type tally struct {
	watch   string
	offered uint64
}

// skipped returns how many entries since the previous sample are missing: those that were not kept, and those in lost answers.
func (t *tally) skipped(s sample) uint64 {
	if s.Watch != t.watch {
		*t = tally{watch: s.Watch}
	}
	accounted := t.offered + uint64(len(s.Entries))
	t.offered = s.Offered
	return s.Offered - min(s.Offered, accounted)
}
