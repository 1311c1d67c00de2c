package clock

import (
	"slices"
	"time"
)

// agreeWithin is the widest interval, round trips included, in which a majority of the clocks counts as agreeing.
const agreeWithin = 2 * time.Second

// interval bounds an offset from the local wall clock. The width of a reading is its round-trip time.
type interval struct{ lo, hi time.Duration }

func (i interval) middle() time.Duration { return i.lo + (i.hi-i.lo)/2 }

// nearest returns the offset in the interval that is closest to d.
func (i interval) nearest(d time.Duration) time.Duration { return min(max(d, i.lo), i.hi) }

// sample is the reading of one node.
type sample struct {
	node    string
	wall    interval
	cluster *interval // the node's cluster time; nil unless it is synchronized
}

// estimate is cluster time as offsets from the local wall clock.
type estimate struct {
	now          time.Duration
	earliest     time.Duration
	bounded      bool // earliest is valid
	synchronized bool
}

// next returns the estimate that follows from the samples of one round, which include the local clock.
func (previous estimate) next(electors []string, samples []sample) estimate {
	bounds, quorum := majorityBounds(electors, samples)
	offset, known := previous.now, previous.synchronized
	if !known {
		offset, known = peerClusterTime(samples)
	}
	if !known && quorum && bounds.hi-bounds.lo <= agreeWithin {
		offset, known = bounds.middle(), true
	}
	switch {
	case known:
		if quorum {
			offset = bounds.nearest(offset)
		}
		offset = preferLocal(offset)
		return estimate{now: offset, earliest: offset, bounded: true, synchronized: true}
	case quorum:
		return estimate{now: preferLocal(bounds.hi), earliest: preferLocal(bounds.lo), bounded: true}
	}
	var latest time.Duration
	for _, s := range samples {
		latest = max(latest, s.wall.lo)
	}
	previous.now = preferLocal(latest)
	return previous
}

// majorityBounds returns the interval that contains the time of a correct clock if only a minority of the electors is wrong.
// ok is false unless a majority was sampled.
func majorityBounds(electors []string, samples []sample) (bounds interval, ok bool) {
	var los, his []time.Duration
	for _, s := range samples {
		if slices.Contains(electors, s.node) {
			los, his = append(los, s.wall.lo), append(his, s.wall.hi)
		}
	}
	majority := len(electors)/2 + 1
	if len(los) < majority {
		return interval{}, false
	}
	slices.Sort(los)
	slices.Sort(his)
	return interval{los[len(los)-majority], his[majority-1]}, true
}

// peerClusterTime returns the median cluster time of the synchronized peers. It lets a node start while the reachable clocks
// disagree, or before it knows the electors.
func peerClusterTime(samples []sample) (offset time.Duration, ok bool) {
	var offsets []time.Duration
	for _, s := range samples {
		if s.cluster != nil {
			offsets = append(offsets, s.cluster.nearest(0))
		}
	}
	if len(offsets) == 0 {
		return 0, false
	}
	slices.Sort(offsets)
	return offsets[(len(offsets)-1)/2], true
}

// preferLocal drops small corrections, so that measurement noise does not reach the timestamps of a healthy node.
func preferLocal(offset time.Duration) time.Duration {
	if offset.Abs() <= Tolerance {
		return 0
	}
	return offset
}
