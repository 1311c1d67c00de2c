package activeusers

import (
	"slices"
	"sync"
)

// maxBacklog bounds a Backlog at about 75 MB. It exceeds the connections of a node, all of whose users are added when a month begins.
const maxBacklog = 2_000_000

// Backlog holds the users that the leader has not confirmed. It belongs to the process, so it survives the boot that loses its lease.
// The zero value is empty. It is safe for concurrent use.
type Backlog struct {
	mu      sync.Mutex
	waiting map[assignment]*waitingUsers
	size    int
}

type waitingUsers struct {
	digests  map[digest]struct{}
	overflow bool
}

func (b *Backlog) add(a assignment, d digest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.waiting[a]
	if w == nil {
		if b.waiting == nil {
			b.waiting = map[assignment]*waitingUsers{}
		}
		w = &waitingUsers{digests: map[digest]struct{}{}}
		b.waiting[a] = w
	}
	switch _, known := w.digests[d]; {
	case known:
	case b.size >= maxBacklog:
		w.overflow = true
	default:
		w.digests[d] = struct{}{}
		b.size++
	}
}

// used reports whether it has ever had a user.
func (b *Backlog) used() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting != nil
}

func (b *Backlog) empty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) == 0
}

// maxRequestBatches bounds the commits that one request waits for.
const maxRequestBatches = 256

// peek returns the content of one request, without removing it. more reports that it is full.
func (b *Backlog) peek(selects func(assignment) bool) (batches []batch, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	room := maxRequestUsers
	for a, w := range b.waiting {
		if !selects(a) {
			continue
		}
		next := batch{Assignment: a, Overflow: w.overflow}
		for d := range w.digests {
			next.Digests = append(next.Digests, d[:]...)
			room--
			if room == 0 {
				break
			}
		}
		batches = append(batches, next)
		if room == 0 || len(batches) == maxRequestBatches {
			return batches, true
		}
	}
	return batches, false
}

// confirm removes a batch that the leader has committed.
func (b *Backlog) confirm(done batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.waiting[done.Assignment]
	if w == nil { // a concurrent request had the same users
		return
	}
	b.size -= len(w.digests)
	for d := range slices.Chunk(done.Digests, len(digest{})) {
		delete(w.digests, digest(d))
	}
	b.size += len(w.digests)
	w.overflow = w.overflow && !done.Overflow
	if len(w.digests) == 0 && !w.overflow {
		delete(b.waiting, done.Assignment)
	}
}
