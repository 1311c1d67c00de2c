// Package outbox consumes transactional outboxes: PostgreSQL tables into which a backend inserts commands in its own transactions.
//
// Every node runs a loop for each partition of a table. In one database transaction, the loop takes the partition's advisory lock, reads
// the rows with the lowest IDs, starts them in order and deletes those that are done. The table is the only state. There is no cursor,
// because a row with a lower ID can be committed later.
package outbox

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Command executes a row. After an error with retry, it is started again later. An error without retry discards the row.
type Command interface {
	// Channel returns the only channel that the command affects. If it is empty, the command never overlaps with another.
	Channel() string
	// Start begins an attempt. If it succeeds, Wait is called once, and returns at the latest when the context ends.
	Start(context.Context) (retry bool, err error)
	Wait() (retry bool, err error)
}

// Host is what consumers need from their node.
type Host struct {
	// Prepare decodes a row. key is the same whenever the row is read, and differs from that of every other row. It may be empty.
	Prepare func(app, key, method string, payload []byte) Command
	// Ready reports whether the node should take on rows.
	Ready  func() bool
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Logger *slog.Logger
}

// Stats count what one outbox has done on this node.
type Stats struct {
	App, ID             string
	Executed, Discarded uint64 // deleted rows
	Errors              uint64 // database errors, and commands that have to be repeated
	Failure             string // the latest database error of a partition that has been failing for failingAfter, or ""
}

// failingAfter is how long database errors must last to be reported in Stats. A broken connection is replaced sooner.
const failingAfter = 5 * time.Second

type counters struct {
	executed, discarded, errors atomic.Uint64
	failures                    sync.Map // error texts by *partition
}

func (c *counters) failure() (text string) {
	for _, v := range c.failures.Range {
		text = max(text, v.(string)) // the same one in any order
	}
	return text
}

type name struct{ app, id string }

// Set runs the consumers of a node. It is safe for concurrent use.
type Set struct {
	host    Host
	changed chan struct{}

	mu       sync.Mutex
	wanted   []Config
	counters map[name]*counters
}

// NewSet returns a Set that does nothing until Run is called.
func NewSet(h Host) *Set { return &Set{host: h, changed: make(chan struct{}, 1)} }

// Apply replaces the outboxes. It does not block. Consumers whose Config is unchanged keep running.
func (s *Set) Apply(configs []Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := map[name]*counters{}
	for _, c := range configs {
		kept[name{c.App, c.ID}] = cmp.Or(s.counters[name{c.App, c.ID}], new(counters))
	}
	s.wanted, s.counters = configs, kept
	signal(s.changed)
}

// Stats lists the outboxes.
func (s *Set) Stats() (list []Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, c := range s.counters {
		list = append(list, Stats{n.app, n.id, c.executed.Load(), c.discarded.Load(), c.errors.Load(), c.failure()})
	}
	return list
}

// Run consumes the outboxes until ctx ends.
func (s *Set) Run(ctx context.Context) {
	type instance struct {
		stop     context.CancelFunc
		counters *counters
	}
	var consumers sync.WaitGroup
	defer consumers.Wait()
	running := map[Config]instance{}
	for {
		s.mu.Lock()
		wanted, counters := s.wanted, s.counters
		s.mu.Unlock()
		// The advisory lock keeps a consumer that is stopping from overlapping with its successor.
		maps.DeleteFunc(running, func(c Config, i instance) bool {
			outdated := !slices.Contains(wanted, c) || i.counters != counters[name{c.App, c.ID}]
			if outdated {
				i.stop()
			}
			return outdated
		})
		for _, c := range wanted {
			if _, ok := running[c]; !ok {
				life, stop := context.WithCancel(ctx)
				i := instance{stop, counters[name{c.App, c.ID}]}
				running[c] = i
				consumers.Go(func() { consumeTable(life, c.withDefaults(), s.host, i.counters) })
			}
		}
		select {
		case <-s.changed:
		case <-ctx.Done():
			return
		}
	}
}

func consumeTable(ctx context.Context, cfg Config, host Host, counters *counters) {
	db := openDatabase(ctx, cfg, host.Dial)
	defer db.close()
	c := newConsumer(cfg, host, db, counters)
	c.log.Info("consuming an outbox", "table", cfg.Table, "database", Describe(cfg.DSN), "partitions", cfg.Partitions)
	c.run(ctx)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
