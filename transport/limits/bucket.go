package limits

import (
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/tokenbucket"
)

// Bucket is a token bucket. The zero Bucket is full.
type Bucket = tokenbucket.Bucket

// meteredBucket is a Bucket that counts its demand. It is safe for concurrent use.
type meteredBucket struct {
	key  Key
	list *demandList

	mu        sync.Mutex
	bucket    Bucket
	rate      float64 // this node's share
	limit     float64 // of the whole cluster; 0 without a hard threshold
	requested uint64  // taken and refused
	listed    bool    // it is in list
	unused    int     // consecutive calls of recentDemand without demand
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

func (m *meteredBucket) take(now time.Duration, n int, priority bool) (wait time.Duration, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.listed {
		m.listed = true
		m.list.add(m)
	}
	if m.requested += uint64(n); m.limit == 0 {
		return 0, true
	}
	return m.bucket.Take(now, n, m.rate, tokenbucket.Size(m.limit, priority))
}

// refund returns what was taken and not used.
func (m *meteredBucket) refund(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bucket.Refund(n)
}

// setLimit sets the cluster's rate. A node uses all of it until it has a share.
func (m *meteredBucket) setLimit(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.limit != rate {
		m.limit, m.rate = rate, rate
	}
}

func (m *meteredBucket) setShare(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rate = min(rate, m.limit)
}

// demand returns how much was requested since the previous call.
func (m *meteredBucket) demand() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.requested
	m.requested = 0
	return n
}

// recentDemand is demand for a bucket in the list. If it reports idle, the caller must remove the bucket from the list. An idle bucket gets
// no shares, so it returns to the whole rate, like a new one.
func (m *meteredBucket) recentDemand() (requested uint64, idle bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	requested, m.requested = m.requested, 0
	if m.unused++; requested > 0 {
		m.unused = 0
	}
	if idle = m.unused > unusedReports; idle {
		m.listed, m.unused, m.rate = false, 0, m.limit
	}
	return requested, idle
}
