// Package activeset tracks which of many long-lived values were used recently, so that periodic work can skip the others.
package activeset

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Linger is how long a value stays in a Set after its last use. It exceeds the time for which a request may wait before it is counted.
const Linger = 30 * time.Second

// Member is the state of one value. Store it in that value.
type Member struct {
	listed, used atomic.Bool
	usedAt       time.Time // guarded by Set.mu
}

// Set is safe for concurrent use. The zero value is empty.
type Set[V any] struct {
	mu      sync.Mutex
	entries []entry[V] // elements are never overwritten, so All can read them without the lock
}

type entry[V any] struct {
	key    string
	value  V
	member *Member
}

// Use adds a value to the set, or keeps it there. For a value that is in use, it costs two atomic loads.
func (s *Set[V]) Use(key string, value V, m *Member) {
	if !m.used.Load() {
		m.used.Store(true)
	}
	if m.listed.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !m.listed.Swap(true) {
		s.entries = append(s.entries, entry[V]{key, value, m})
	}
}

// Len returns the number of values in the set.
func (s *Set[V]) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

// All yields the values in the set.
func (s *Set[V]) All(yield func(key string, value V) bool) {
	s.mu.Lock()
	entries := s.entries
	s.mu.Unlock()
	for _, e := range entries {
		if !yield(e.key, e.value) {
			return
		}
	}
}

// Expire removes the values that have been neither used nor busy for Linger. Call it periodically. busy may be nil.
func (s *Set[V]) Expire(now time.Time, busy func(V) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	removed := false
	for _, e := range s.entries {
		m := e.member
		if m.used.Swap(false) || busy != nil && busy(e.value) {
			m.usedAt = now
		} else if now.Sub(m.usedAt) >= Linger {
			m.listed.Store(false)
			if m.used.Load() { // a concurrent Use may have found the value listed
				m.listed.Store(true)
			} else {
				removed = true
			}
		}
	}
	if removed {
		s.entries = slices.DeleteFunc(slices.Clone(s.entries), func(e entry[V]) bool { return !e.member.listed.Load() })
	}
}
