package backend

import (
	"cmp"
	"container/list"
	"context"
	"regexp"
	"strconv"
	"sync"
)

const (
	// maxMemoryPositions bounds the default store, which needs about 200 bytes per channel.
	maxMemoryPositions = 100_000
	// maxOrigins is the number of timelines that a position remembers. A batch can span a restart or a restore.
	maxOrigins = 8
)

// Positions stores how far the events of each channel have been handled. It must be safe for concurrent use.
type Positions interface {
	// Update calls handle with the position of a key, or with "" if there is none. If handle succeeds, Update stores the position that it
	// returns. Otherwise, Update returns its error.
	//
	// A store that several processes share must lock the key meanwhile, as SELECT ... FOR UPDATE does. The context that it passes to handle
	// reaches the event handler, so it can carry the transaction. Keys and positions are opaque ASCII text of at most 256 bytes.
	// With ReceiveConfig.Key, positions are longer, because they include the name of an occupied channel.
	Update(ctx context.Context, key string, handle func(ctx context.Context, position string) (string, error)) error
}

// PositionScanner is a store that can list its positions. ReceiveConfig.Key needs one.
type PositionScanner interface {
	Positions
	// Scan calls visit for each key, one at a time and in any order. visit does not block or use the store.
	Scan(ctx context.Context, visit func(key, position string)) error
}

// position is the place of an event in its channel's order. Positions with different origins are unrelated.
type position struct {
	origin string // the timeline, or "@" for a message serial; empty if the ID has no order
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

// memoryPositions evicts the least recently updated key, but those of occupied channels last. The receiver serializes the updates of each key.
type memoryPositions struct {
	limit int

	mu               sync.Mutex
	entries          map[string]*list.Element
	occupied, others list.List // of memoryPosition, oldest first
}

type memoryPosition struct {
	key      string
	position string
	order    *list.List // that it is in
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
		e.Value.(memoryPosition).order.Remove(e)
	} else if len(m.entries) >= m.limit {
		oldest := cmp.Or(m.others.Front(), m.occupied.Front())
		evicted := oldest.Value.(memoryPosition)
		evicted.order.Remove(oldest)
		delete(m.entries, evicted.key)
	}
	order := &m.others
	if parseState(position).occupied() {
		order = &m.occupied
	}
	m.entries[key] = order.PushBack(memoryPosition{key, position, order})
}

func (m *memoryPositions) Scan(_ context.Context, visit func(key, position string)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, e := range m.entries {
		visit(key, e.Value.(memoryPosition).position)
	}
	return nil
}
