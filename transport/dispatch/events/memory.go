package events

import (
	"sync"

	"innkeeper/transport/dispatch"
)

// Estimates of what a rule holds, in bytes. The log has the only copy of a waiting event, so a rule holds just its seq.
const (
	waitingEventBytes = 20  // in a lane and in the prefix, with spare capacity
	parkedEventBytes  = 250 // a decoded copy
	flyingEventBytes  = 700 // decoded, and encoded as an item and in a request body
)

const (
	// flyingMax bounds the requests in flight of all rules of one app. Above it, each of them sends one request at a time.
	flyingMax = 8 << 20
	// unchargedBytes of an app's deliveries do not count against its share of memory, so ordinary traffic leaves the share alone.
	unchargedBytes = 1 << 20
)

// usage is the memory of deliveries, in bytes.
type usage struct{ waiting, flying int64 }

// appMemory sums the usage of each app's rules. It is safe for concurrent use.
type appMemory struct {
	mu   sync.Mutex
	apps map[string]usage // only those that hold something
}

// change replaces one rule's usage, and returns the total of its app.
func (l *appMemory) change(app string, from, to usage) usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	total := l.apps[app]
	total = usage{total.waiting + to.waiting - from.waiting, total.flying + to.flying - from.flying}
	if total == (usage{}) {
		delete(l.apps, app)
	} else {
		l.apps[app] = total
	}
	return total
}

// Memory returns the bytes that each app's rules hold beyond a small allowance. Apps within the allowance are omitted.
func (d *Dispatcher) Memory() map[string]int64 {
	d.memory.mu.Lock()
	defer d.memory.mu.Unlock()
	apps := map[string]int64{}
	for app, u := range d.memory.apps {
		if charged := u.waiting + u.flying - unchargedBytes; charged > 0 && app != dispatch.AllApps {
			apps[app] = charged
		}
	}
	return apps
}

func flyingBytes(batch []dispatch.Event) (bytes int64) {
	for i := range batch {
		e := &batch[i]
		bytes += int64(flyingEventBytes + 4*(len(e.Channel)+len(e.User)+len(e.Limit)))
	}
	return bytes
}

// charge records what the rule holds now, and limits it to one request while its app has too many in flight.
func (w *work) charge() {
	now := usage{waiting: int64(waitingEventBytes*w.pump.prefix.held() + parkedEventBytes*w.pump.parking.size()), flying: w.flying}
	w.pump.serial = w.memory.change(w.rule.App, w.charged, now).flying > flyingMax
	w.charged = now
}
