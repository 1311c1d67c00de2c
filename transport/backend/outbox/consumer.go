package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"innkeeper/actor/std/wakeup"
)

const (
	warnInterval = time.Minute
	// watchInterval is how often the age of the oldest row is measured.
	watchInterval = 5 * time.Second
)

// store is an outbox table.
type store interface {
	// lock begins a transaction that holds the lock of a partition. It returns nil if another session has the lock.
	lock(ctx context.Context, partition int) (transaction, error)
	// evict ends the session that holds a partition's lock if it belongs to a frozen node. It describes any other session that has held
	// the lock for too long, and otherwise returns "".
	evict(ctx context.Context, partition int) (holder string, err error)
	// bounds returns the range of IDs in the table.
	bounds(ctx context.Context) (bounds, error)
	// listen passes on the payloads of notifications until it fails or its address changes. It starts with an empty one.
	listen(ctx context.Context, notified func(payload string)) error
}

// transaction holds the lock of one partition. Either commit or abort must be called once.
type transaction interface {
	// read returns the first rows whose IDs are not in skip. It stops after the row that exceeds the bytes, and leaves that one unread.
	read(ctx context.Context, skip []string, rows, bytes int) ([]row, error)
	// readSmall is a cheaper read that stops before the first row above smallRowBytes.
	readSmall(ctx context.Context, skip []string, rows int) (_ []row, foundLarge bool, _ error)
	// load reads the payload of an unread row, in parts that follow the window.
	load(ctx context.Context, r *row, w *window) error
	// list returns the first IDs that are not in skip. It evaluates no other column.
	list(ctx context.Context, skip []string, rows int) ([]string, error)
	// identify returns rows with the digests of their payloads, but without the payloads.
	identify(ctx context.Context, ids []string) (identified, error)
	// confirm returns a recent time at which the lock was held.
	confirm(ctx context.Context) (time.Time, error)
	// delete removes rows. If the database refuses some, it spends up to patience on removing the others.
	delete(ids []string, patience time.Duration) (deletion, error)
	commit() error
	abort()
}

// deletion lists the rows that are still in the table, and the reason.
type deletion struct {
	kept   []string
	reason error
	// skipped has the kept rows that DELETE passed over without an error, as its triggers have left them.
	skipped map[string]*row
}

// identified describes rows by ID. A row that is in neither map does not exist.
type identified struct {
	rows   map[string]*row
	faults map[string]error // of the rows that cannot be read
}

// errNotTried is the fault of the rows that a search for failing rows had no time for.
var errNotTried = errors.New("too many earlier rows have failed")

// consumer consumes one table.
type consumer struct {
	cfg     Config
	host    Host
	store   store
	monitor *monitor
	memory  *memory
	log     *slog.Logger
	wake    []wakeup.Signal // by partition

	mu     sync.Mutex
	warned map[string]time.Time // by message
}

func newConsumer(cfg Config, host Host, s store, m *monitor, memory *memory) *consumer {
	c := &consumer{cfg: cfg, host: host, store: s, monitor: m, memory: memory, log: host.Logger.With("app", cfg.App, "outbox", cfg.ID), warned: map[string]time.Time{}}
	for range cfg.Partitions {
		c.wake = append(c.wake, wakeup.New())
	}
	return c
}

func (c *consumer) run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	for number := range c.cfg.Partitions {
		loops.Go(func() { newPartition(c, number).run(ctx) })
	}
	if c.cfg.NotificationChannel != "" {
		loops.Go(func() { c.listen(ctx) })
	}
	c.watch(ctx)
}

// watch measures the age of the oldest row. It does not depend on the locks, so every node notices a stall.
func (c *consumer) watch(ctx context.Context) {
	var history ageEstimator
	c.monitor.observe(bounds{}, 0)
	for delay := time.Second; pause(ctx, delay, nil); delay = watchInterval {
		b, err := c.store.bounds(ctx)
		if err != nil { // The partitions log database errors, and the monitor notices the missing measurement.
			c.monitor.observeFailure(err)
			continue
		}
		age := history.add(b, time.Now())
		c.monitor.observe(b, age)
		if n, err := strconv.Atoi(b.partition); b.first != "" && (err != nil || n < 0 || n >= c.cfg.Partitions) {
			c.monitor.explain(obstacle{kind: strayRow}, fmt.Sprintf("row %s is never read, because its partition %s is not from 0 to %d", b.first, b.partition, c.cfg.Partitions-1))
			c.warn(ctx, "outbox rows are never read, because their partition is out of range; correct them, or raise the number of partitions",
				"partition", b.partition, "partitions", c.cfg.Partitions)
		}
		if age > 0 { // A notification may have been lost.
			c.wakeAll()
		}
	}
}

func (c *consumer) wakeAll() {
	for _, wake := range c.wake {
		wake.Raise()
	}
}

func (c *consumer) listen(ctx context.Context) {
	for {
		err := c.store.listen(ctx, func(payload string) {
			if n, err := strconv.Atoi(payload); err == nil && n >= 0 && n < len(c.wake) {
				c.wake[n].Raise()
				return
			}
			c.wakeAll()
		})
		if err != nil {
			c.warn(ctx, "cannot listen for outbox notifications; polling continues", "err", err)
		}
		if !pause(ctx, time.Second, nil) {
			return
		}
	}
}

// warn counts an error, and logs each message at most once in warnInterval.
func (c *consumer) warn(ctx context.Context, message string, attributes ...any) {
	if ctx.Err() == context.Canceled { // the consumer is stopping
		return
	}
	c.monitor.errors.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, ok := c.warned[message]; !ok || time.Since(last) >= warnInterval {
		c.warned[message] = time.Now()
		c.log.Warn(message, attributes...)
	}
}

// pause waits for a duration or a signal. It returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
