package delivery

import (
	"sync"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/events"
)

// lastEventsWithin is how long the event rules of an app keep running after it has left the configuration. Its channels are vacated and closed
// within seconds.
const lastEventsWithin = time.Minute

// eventRules changes the rules of the dispatcher, and lets those of a removed app deliver its last events. It is safe for concurrent use.
type eventRules struct {
	dispatcher *events.Dispatcher

	mu      sync.Mutex
	leaving map[string]*time.Timer // by app
}

// replace sets the rules of an app immediately.
func (r *eventRules) replace(app string, rules []dispatch.Rule) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if timer := r.leaving[app]; timer != nil {
		timer.Stop()
		delete(r.leaving, app)
	}
	return r.dispatcher.Replace(app, rules)
}

// removeLater removes the rules of an app after lastEventsWithin, unless replace is called first. Every node does that, so a new leader continues.
func (r *eventRules) removeLater(app string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leaving[app] != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(lastEventsWithin, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.leaving[app] == timer {
			delete(r.leaving, app)
			r.dispatcher.Replace(app, nil) // removing rules cannot fail
		}
	})
	r.leaving[app] = timer
}

// close stops the timers and the dispatcher.
func (r *eventRules) close() {
	r.mu.Lock()
	for _, timer := range r.leaving {
		timer.Stop()
	}
	clear(r.leaving)
	r.mu.Unlock()
	r.dispatcher.Close()
}
