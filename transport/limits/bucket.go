package limits

import (
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/tokenbucket"
)

// Bucket is a token bucket. The zero Bucket is full.
type Bucket = tokenbucket.Bucket

// meteredBucket is a Bucket that many take from, and that knows what was asked of it.
type meteredBucket struct {
	key  Key
	list *demandList

	mu     sync.Mutex
	bucket Bucket
	rate   float64 // of this node; what the leader said last
	full   float64 // of the whole cluster; 0: it is only watched
	asked  uint64  // taken and refused
	listed bool    // it is in list
	unused int     // consecutive calls of recentDemand without demand
}

// unusedReports is how often a demand of zero is reported before a rate counts as idle.
const unusedReports = 10

// demandList holds the buckets that have been used recently.
type demandList struct {
	mu      sync.Mutex
	buckets []*meteredBucket
}

func (l *demandList) add(buckets ...*meteredBucket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buckets = append(l.buckets, buckets...)
}

// prune removes the buckets for which drop returns true. It calls drop without the lock, which is taken within that of a bucket.
func (l *demandList) prune(drop func(*meteredBucket) bool) {
	l.mu.Lock()
	buckets := l.buckets
	l.buckets = nil
	l.mu.Unlock()
	l.add(slices.DeleteFunc(buckets, drop)...)
}

func (m *meteredBucket) take(now time.Duration, n int) (wait time.Duration, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.listed {
		m.listed = true
		m.list.add(m)
	}
	if m.asked += uint64(n); m.full == 0 {
		return 0, true
	}
	return m.bucket.Take(now, n, m.rate, m.full)
}

// give puts back what was taken and not used.
func (m *meteredBucket) give(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bucket.Refund(n)
}

// limit sets the cluster's rate. A node that was told no share yet takes it for its own.
func (m *meteredBucket) limit(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.full != rate {
		m.full, m.rate = rate, rate
	}
}

func (m *meteredBucket) share(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rate = min(rate, m.full)
}

// demand is how much was asked for since it was looked at last.
func (m *meteredBucket) demand() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.asked
	m.asked = 0
	return n
}

// recentDemand is demand for a bucket in the list. If it reports idle, the caller must remove the bucket from the list. An idle bucket gets
// no shares, so it returns to the whole rate, like a new one.
func (m *meteredBucket) recentDemand() (asked uint64, idle bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	asked, m.asked = m.asked, 0
	if m.unused++; asked > 0 {
		m.unused = 0
	}
	if idle = m.unused > unusedReports; idle {
		m.listed, m.unused, m.rate = false, 0, m.full
	}
	return asked, idle
}

// Shares splits a rate among nodes that asked for so much of it in the last second. Who asked for little gets it, and of
// what is left all get the same: nobody gets less than an equal part unless he asked for less. The sum is the rate.
func Shares(rate float64, asked []float64) []float64 {
	shares := make([]float64, len(asked))
	open := make([]int, len(asked))
	for i := range open {
		open[i] = i
	}
	left := rate
	for len(open) > 0 {
		part, next := left/float64(len(open)), open[:0:0]
		for _, i := range open {
			if asked[i] <= part {
				shares[i] = asked[i]
				left -= asked[i]
			} else {
				next = append(next, i)
			}
		}
		if len(next) == len(open) {
			for _, i := range open {
				shares[i] = part
			}
			return shares
		}
		open = next
	}
	for i := range shares { // all have what they asked for: the rest is for what comes
		shares[i] += left / float64(len(shares))
	}
	return shares
}
