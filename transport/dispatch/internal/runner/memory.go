package runner

import (
	"sync"

	"innkeeper/transport/dispatch"
)

const (
	// InFlightMax bounds the bytes of one app's requests. Above it, each of the app's rules sends one request at a time.
	InFlightMax = 8 << 20
	// WaitingMax bounds the bytes of one app's queues. Above it, the rules that can leave their events in the log read only a few ahead.
	WaitingMax = 8 << 20
	// unchargedBytes of an app's deliveries do not count against its share of memory, so ordinary traffic leaves the share alone.
	unchargedBytes = 1 << 20
)

// usage is the memory of deliveries, in bytes.
type usage struct{ waiting, inFlight int64 }

// memoryAccounts sums the usage of each app's rules.
type memoryAccounts struct {
	mu   sync.Mutex
	apps map[string]usage // only those that hold something
}

// add returns the new total of the app.
func (l *memoryAccounts) add(app string, change usage) usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := usage{l.apps[app].waiting + change.waiting, l.apps[app].inFlight + change.inFlight}
	if total == (usage{}) {
		delete(l.apps, app)
	} else {
		l.apps[app] = total
	}
	return total
}

// Memory returns the bytes that each app's rules hold beyond a small allowance. Apps within the allowance are omitted.
func (r *Runtime) Memory() map[string]int64 {
	r.memory.mu.Lock()
	defer r.memory.mu.Unlock()
	apps := map[string]int64{}
	for app, u := range r.memory.apps {
		if charged := u.waiting + u.inFlight - unchargedBytes; charged > 0 && app != dispatch.AllApps {
			apps[app] = charged
		}
	}
	return apps
}

// SetWaitingBytes records the size of the rule's queue. It reports whether the app is above InFlightMax, and above WaitingMax.
func (s *Session) SetWaitingBytes(bytes int) (throttled, crowded bool) {
	total := s.runtime.memory.add(s.Rule.App, usage{waiting: int64(bytes) - s.waiting})
	s.waiting = int64(bytes)
	return total.inFlight > InFlightMax, total.waiting > WaitingMax
}

// AddInFlightBytes records that a request begins or, with a negative size, that it has ended. Jobs may call it.
func (s *Session) AddInFlightBytes(bytes int) {
	s.runtime.memory.add(s.Rule.App, usage{inFlight: int64(bytes)})
}
