package backend

import (
	"container/list"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	// maxMemoryPositions bounds the default store, which needs about 200 bytes per channel.
	maxMemoryPositions = 100_000
	// maxOrigins is the number of clusters that a position remembers. A batch can contain events from before and after a restore.
	maxOrigins = 4
)

// Positions stores how far the events of each channel have been handled. It must be safe for concurrent use.
type Positions interface {
	// Update calls handle with the position of a key, or with "" if there is none. If handle succeeds, Update stores the position that it
	// returns. Otherwise, Update returns its error.
	//
	// A store that several processes share must lock the key meanwhile, as SELECT ... FOR UPDATE does. The context that it passes to handle
	// reaches the event handler, so it can carry the transaction. Keys and positions are opaque ASCII text of at most 256 bytes.
	Update(ctx context.Context, key string, handle func(ctx context.Context, position string) (string, error)) error
}

// position is the place of an event in its channel's order. Positions with different origins are unrelated.
type position struct {
	origin string // the cluster prefix, or "@" for a message serial; empty if the ID has no order
	major  uint64
	minor  uint64
}

var (
	stateEventID = regexp.MustCompile(`^([0-9A-Za-z]{1,8})-(\d{1,19})$`)
	messageID    = regexp.MustCompile(`^(\d{14})-(\d{3})@[!-~]{0,32}:(\d{1,6})$`)
)

func positionOf(eventID string) position {
	number := func(digits string) uint64 {
		n, _ := strconv.ParseUint(digits, 10, 64)
		return n
	}
	if m := stateEventID.FindStringSubmatch(eventID); m != nil {
		return position{origin: m[1], major: number(m[2])}
	}
	if m := messageID.FindStringSubmatch(eventID); m != nil {
		return position{origin: "@", major: number(m[1] + m[2]), minor: number(m[3])}
	}
	return position{}
}

// advancePosition returns the stored position that follows an event, and whether the event is new. A stored position lists the ID of the
// latest event from each origin.
func advancePosition(stored, eventID string) (next string, isNew bool) {
	event, ids := positionOf(eventID), strings.Fields(stored)
	for i, id := range ids {
		if last := positionOf(id); last.origin == event.origin {
			if event.major < last.major || event.major == last.major && event.minor <= last.minor {
				return stored, false
			}
			ids = slices.Delete(ids, i, i+1)
			break
		}
	}
	return strings.Join(slices.Insert(ids[:min(len(ids), maxOrigins-1)], 0, eventID), " "), true
}

// memoryPositions evicts the least recently updated key. The receiver serializes the updates of each key.
type memoryPositions struct {
	limit int

	mu      sync.Mutex
	entries map[string]*list.Element
	order   list.List // of memoryPosition, oldest first
}

type memoryPosition struct {
	key      string
	position string
}

func newMemoryPositions(limit int) *memoryPositions {
	return &memoryPositions{limit: limit, entries: map[string]*list.Element{}}
}

func (m *memoryPositions) Update(ctx context.Context, key string, handle func(context.Context, string) (string, error)) error {
	position, err := handle(ctx, m.get(key))
	if err == nil {
		m.set(key, position)
	}
	return err
}

func (m *memoryPositions) get(key string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[key]; e != nil {
		return e.Value.(memoryPosition).position
	}
	return ""
}

func (m *memoryPositions) set(key, position string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[key]; e != nil {
		m.order.Remove(e)
	}
	m.entries[key] = m.order.PushBack(memoryPosition{key, position})
	if len(m.entries) > m.limit {
		delete(m.entries, m.order.Remove(m.order.Front()).(memoryPosition).key)
	}
}
