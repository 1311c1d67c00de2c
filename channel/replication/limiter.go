package replication

import "sync"

// transfersMax is how many backlogs a node transfers at the same time. Together they must not fill a link.
const transfersMax = 4

// limiter is a non-blocking semaphore for backlog transfers.
type limiter struct {
	mu      sync.Mutex
	used    int
	waiting map[Host]struct{}
}

func (l *limiter) inUse() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}

// permit is one transfer's share of the limiter. The zero permit is not held.
type permit struct{ from *limiter }

// acquire reports whether the permit is held. If it is not, the partition is woken when one becomes free.
// A transfer on a congested link runs only while there is no other, so it may lose its permit.
func (p *permit) acquire(e *env, congested bool) bool {
	l, limit := &e.limiter, transfersMax
	if congested {
		limit = 1
	}
	if p.from != nil {
		if l.inUse() <= limit {
			return true
		}
		p.release()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.used >= limit {
		if l.waiting == nil {
			l.waiting = map[Host]struct{}{}
		}
		l.waiting[e.host] = struct{}{}
		return false
	}
	l.used++
	p.from = l
	return true
}

func (p *permit) release() {
	l := p.from
	if l == nil {
		return
	}
	p.from = nil
	l.mu.Lock()
	l.used--
	waiting := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	for h := range waiting {
		h.Wake()
	}
}
