package outbox

import (
	"sync"

	"innkeeper/transport/limits/inflight"
)

// appBytes is the share of one app: while its outboxes hold this many bytes of rows, they get only batches of the smallest size.
const appBytes = 8 << 20

// memory admits batches before they are read. It charges them to their app, and to the node's pool for requests in progress.
type memory struct {
	pool *inflight.Pool

	mu   sync.Mutex
	used map[string]int // by app
}

func newMemory(pool *inflight.Pool) *memory { return &memory{pool: pool, used: map[string]int{}} }

// reserve returns a function that releases the bytes, or nil if the memory is not available. The last reservation may exceed the app's share, so
// that small batches cannot starve a large row.
func (m *memory) reserve(app string, bytes int) (release func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	account := &inflight.Account{Pool: m.pool}
	if m.used[app] >= appBytes || account.Charge(bytes) != nil {
		account.End()
		return nil
	}
	m.used[app] += bytes
	return func() {
		account.End()
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.used[app] -= bytes; m.used[app] == 0 {
			delete(m.used, app)
		}
	}
}
