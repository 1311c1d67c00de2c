// Package outbox consumes transactional outboxes: PostgreSQL tables into which a backend inserts commands in its own transactions.
//
// Every node runs a loop for each partition of a table. In one database transaction, the loop takes the partition's advisory lock, reads
// the rows with the lowest IDs, starts them in order and deletes those that are done. There is no cursor, because a row with a lower ID
// can be committed later. The table is the only state, except for a checkpoint of the work that it cannot record: executed rows that
// could not be deleted, and unfinished broadcasts.
//
// A separate loop measures the age of the oldest row, so that a stall is reported whatever its cause is.
package outbox

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/tables"
	"innkeeper/transport/egress"
	"innkeeper/transport/limits/inflight"
)

// Command executes a row. After an error with retry, it is started again later. An error without retry discards the row.
type Command interface {
	// Channel returns the only channel that the command affects. If it is empty, the command never overlaps with another.
	Channel() string
	// Start begins an attempt. If it succeeds, Wait is called once, and returns at the latest when the context ends.
	Start(context.Context) (retry bool, err error)
	Wait() (retry bool, err error)
}

// Resumable is a Command that another node can continue.
type Resumable interface {
	// Progress describes what has been done, in a few kilobytes at most. It is empty if there is nothing to continue from.
	Progress() string
	// Resume is called before the first Start, with the Progress of an earlier command for the same row.
	Resume(progress string)
}

// Host is what consumers need from their node.
type Host struct {
	// Prepare decodes a row. key is the same whenever the row is read, and differs from that of every other row. It may be empty.
	Prepare func(app, key, method string, payload []byte) Command
	// Ready reports whether the node should take on rows.
	Ready  func() bool
	Log    tables.Log
	Now    func() time.Time // cluster time
	Memory *inflight.Pool   // may be nil
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Logger *slog.Logger
}

type name struct{ app, id string }

// Set runs the consumers of a node. It is safe for concurrent use.
type Set struct {
	host    Host
	changed wakeup.Signal

	mu       sync.Mutex
	wanted   []Config
	monitors map[name]*monitor
}

// NewSet returns a Set that does nothing until Run is called.
func NewSet(h Host) *Set { return &Set{host: h, changed: wakeup.New()} }

// Apply replaces the outboxes. It does not block. Consumers whose Config is unchanged keep running.
func (s *Set) Apply(configs []Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := map[name]*monitor{}
	for _, c := range configs {
		kept[name{c.App, c.ID}] = cmp.Or(s.monitors[name{c.App, c.ID}], new(monitor))
	}
	s.wanted, s.monitors = configs, kept
	s.changed.Raise()
}

// Stats lists the outboxes.
func (s *Set) Stats() (list []Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, m := range s.monitors {
		stats := m.stats()
		stats.App, stats.ID = n.app, n.id
		list = append(list, stats)
	}
	return list
}

// Run consumes the outboxes until ctx ends.
func (s *Set) Run(ctx context.Context) {
	type instance struct {
		stop    context.CancelFunc
		monitor *monitor
	}
	var consumers sync.WaitGroup
	defer consumers.Wait()
	running, memory := map[Config]instance{}, newMemory(s.host.Memory)
	for {
		s.mu.Lock()
		wanted, monitors := s.wanted, s.monitors
		s.mu.Unlock()
		// The advisory lock keeps a consumer that is stopping from overlapping with its successor.
		maps.DeleteFunc(running, func(c Config, i instance) bool {
			outdated := !slices.Contains(wanted, c) || i.monitor != monitors[name{c.App, c.ID}]
			if outdated {
				i.stop()
			}
			return outdated
		})
		for _, c := range wanted {
			if _, ok := running[c]; !ok {
				life, stop := context.WithCancel(ctx)
				i := instance{stop, monitors[name{c.App, c.ID}]}
				running[c] = i
				consumers.Go(func() { consumeTable(life, c.withDefaults(), s.host, i.monitor, memory) })
			}
		}
		select {
		case <-s.changed:
		case <-ctx.Done():
			return
		}
	}
}

func consumeTable(ctx context.Context, cfg Config, host Host, m *monitor, memory *memory) {
	db := openDatabase(ctx, cfg, egress.ForApps(host.Dial, cfg.App))
	defer db.close()
	c := newConsumer(cfg, host, db, m, memory)
	c.log.Info("consuming an outbox", "table", cfg.Table, "database", Describe(cfg.DSN), "partitions", cfg.Partitions)
	c.run(ctx)
}
