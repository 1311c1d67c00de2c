package console

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/transport/web/redact"
)

const (
	// watchLease is how long a watch outlives its last poll.
	watchLease = 15 * time.Second
	// maxWatches bounds the viewers of the whole cluster, because each has a watch on every node.
	maxWatches = 32
)

var errTooManyWatches = fmt.Errorf("%d consoles are already open; close one of them", maxWatches)

// Hub collects one node's entries for the viewers that watch it. It is safe for concurrent use, and a nil Hub is never watched.
type Hub struct {
	// active is nil while there are no watches. It has those of each app, and all of them under "". It is replaced, never modified.
	active atomic.Pointer[map[string][]*watch]

	// IsKeyName reports whether an API key exists, whose secret is then hidden wherever a client has put it. It may be nil, and must be
	// set before the first entry.
	IsKeyName func(name string) bool

	node    string
	now     func() time.Time
	started time.Time

	mu      sync.Mutex
	watches map[string]*watch // by viewer; nil after Close
}

type watch struct {
	id     string
	filter Filter
	lease  *time.Timer

	mu      sync.Mutex
	sampler *sampler
}

// NewHub returns a Hub that stamps entries with a node's name and the cluster time.
func NewHub(node string, now func() time.Time) *Hub {
	return &Hub{node: node, now: now, started: time.Now(), watches: map[string]*watch{}}
}

// Active reports whether any app is watched. It is one atomic load.
func (h *Hub) Active() bool { return h != nil && h.active.Load() != nil }

// Watched reports whether an app is watched. Callers check it before they build an entry.
func (h *Hub) Watched(app string) bool { return len(h.watchesOf(app)) > 0 }

func (h *Hub) watchesOf(app string) []*watch {
	if h != nil {
		if byApp := h.active.Load(); byApp != nil {
			return (*byApp)[app]
		}
	}
	return nil
}

// Record offers an entry to the viewers of an app, or to all viewers if the app is unknown (""). It never waits for them.
func (h *Hub) Record(app string, e Entry) {
	watches := h.watchesOf(app)
	if len(watches) > 0 && h.IsKeyName != nil {
		for _, text := range e.texts() {
			*text = redact.Keys(*text, h.IsKeyName)
		}
	}
	for _, w := range watches {
		if !w.filter.matches(&e) {
			continue
		}
		e.Node, e.TimeMs, e.UnknownApp = h.node, h.now().UnixMilli(), app == ""
		w.mu.Lock()
		w.sampler.offer(time.Since(h.started), &e)
		w.mu.Unlock()
	}
}

// poll starts, renews or stops a viewer's watch.
type poll struct {
	Viewer string
	Filter Filter // the same in all polls of a viewer
	Nodes  int    // that the viewer polls
	Stop   bool
}

// Answer serves the poll of another node.
func (h *Hub) Answer(_ context.Context, request []byte) ([]byte, error) {
	var p poll
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("invalid console poll: %w", err)
	}
	s, err := h.poll(p)
	if err != nil {
		return nil, err
	}
	return json.Marshal(s)
}

func (h *Hub) poll(p poll) (sample, error) {
	if p.Stop {
		h.stop(p.Viewer)
		return sample{}, nil
	}
	w, err := h.renew(p)
	if err != nil {
		return sample{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sampler.nodes = max(p.Nodes, 1)
	s := w.sampler.drain()
	s.Watch = w.id
	return s, nil
}

func (h *Hub) renew(p poll) (*watch, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := h.watches[p.Viewer]
	switch {
	case w != nil:
		w.lease.Reset(watchLease)
	case h.watches == nil:
		return nil, errors.New("the node is shutting down")
	case p.Filter.App == "":
		return nil, errors.New("invalid console poll: the app is missing")
	case len(h.watches) >= maxWatches:
		return nil, errTooManyWatches
	default:
		w = &watch{id: rand.Text(), filter: p.Filter, sampler: newSampler(p.Nodes), lease: time.AfterFunc(watchLease, func() { h.stop(p.Viewer) })}
		h.watches[p.Viewer] = w
		h.publish()
	}
	return w, nil
}

func (h *Hub) stop(viewer string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w := h.watches[viewer]; w != nil {
		w.lease.Stop()
		delete(h.watches, viewer)
		h.publish()
	}
}

// publish replaces active. The caller holds mu.
func (h *Hub) publish() {
	if len(h.watches) == 0 {
		h.active.Store(nil)
		return
	}
	byApp := map[string][]*watch{}
	for _, w := range h.watches {
		byApp[w.filter.App] = append(byApp[w.filter.App], w)
		byApp[""] = append(byApp[""], w)
	}
	h.active.Store(&byApp)
}

// Close ends all watches, and refuses new ones.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.watches {
		w.lease.Stop()
	}
	h.watches = nil
	h.publish()
}
