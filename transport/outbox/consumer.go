package outbox

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"innkeeper/cluster/backoff"
)

const (
	// A round starts no command after roundTime, so that its transaction stays short. commandTime bounds the last command.
	roundTime   = 2 * time.Second
	commandTime = 10 * time.Second
	// idleTimeout is when PostgreSQL releases the lock of a frozen node.
	idleTimeout = roundTime + commandTime + 3*time.Second

	minBackoff, maxBackoff = 20 * time.Millisecond, 5 * time.Second
	minBatchSize           = 16
	warnInterval           = time.Minute
)

// row is one command in the table.
type row struct {
	id, key, method string // see Host.Prepare for key
	payload         []byte
	oversized       bool // the payload is missing for that reason

	command Command // nil until the row is first started
	done    bool    // executed or discarded
}

// store is an outbox table.
type store interface {
	// lock returns the first rows of a partition, or nil if there are none or another consumer has the lock.
	lock(ctx context.Context, partition, limit int) (*batch, error)
	// listen passes on the payloads of notifications until it fails. It starts with an empty one.
	listen(ctx context.Context, notified func(payload string)) error
	// strayPartition returns the partition of a row that no loop reads, or "".
	strayPartition(ctx context.Context) (string, error)
}

// batch is a transaction that holds the lock of a partition.
type batch struct {
	rows []row
	more bool // further rows may follow
	// commit deletes rows and releases the lock. It must be called once.
	commit func(rows []row) error
}

// consumer consumes one table.
type consumer struct {
	cfg      Config
	host     Host
	store    store
	counters *counters
	log      *slog.Logger
	wake     []chan struct{} // by partition

	mu     sync.Mutex
	warned map[string]time.Time // by message
}

func newConsumer(cfg Config, host Host, s store, counters *counters) *consumer {
	c := &consumer{cfg: cfg, host: host, store: s, counters: counters, log: host.Logger.With("app", cfg.App, "outbox", cfg.ID), warned: map[string]time.Time{}}
	for range cfg.Partitions {
		c.wake = append(c.wake, make(chan struct{}, 1))
	}
	return c
}

func (c *consumer) run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	for number := range c.cfg.Partitions {
		p := &partition{consumer: c, number: number, limit: min(c.cfg.BatchSize, 100)}
		loops.Go(func() { p.run(ctx) })
	}
	if c.cfg.NotificationChannel != "" {
		loops.Go(func() { c.listen(ctx) })
	}
	for delay := time.Second; pause(ctx, delay, nil); delay = warnInterval {
		// The partitions report database errors.
		if stray, _ := c.store.strayPartition(ctx); stray != "" {
			c.warn(ctx, "outbox rows are never read, because their partition is out of range; correct them, or raise the number of partitions",
				"partition", stray, "partitions", c.cfg.Partitions)
		}
	}
}

func (c *consumer) listen(ctx context.Context) {
	for {
		err := c.store.listen(ctx, func(payload string) {
			if n, err := strconv.Atoi(payload); err == nil && n >= 0 && n < len(c.wake) {
				signal(c.wake[n])
				return
			}
			for _, wake := range c.wake {
				signal(wake)
			}
		})
		c.warn(ctx, "cannot listen for outbox notifications; polling continues", "err", err)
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
	c.counters.errors.Add(1)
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

// partition is the loop of one partition.
type partition struct {
	*consumer
	number int
	limit  int // follows how many rows a round can execute

	// stalled is the first row that has to be retried. Its command continues where it stopped, because a broadcast may exceed the burst of
	// a rate limit.
	stalled row
}

func (p *partition) run(ctx context.Context) {
	defer p.counters.failures.Delete(p)
	var failingSince time.Time
	for delay := time.Duration(0); ctx.Err() == nil; {
		more, err := p.round(ctx)
		if err == nil || errors.Is(err, errNoProgress) { // a row that waits for a limit is normal
			p.counters.failures.Delete(p)
			failingSince = time.Time{}
		} else if failingSince.IsZero() {
			failingSince = time.Now()
		} else if time.Since(failingSince) >= failingAfter {
			p.counters.failures.Store(p, err.Error())
		}
		if err != nil {
			delay = backoff.Next(delay, minBackoff, maxBackoff)
			pause(ctx, delay, nil)
		} else if delay = 0; !more {
			pause(ctx, p.cfg.PollInterval, p.wake[p.number])
		}
	}
}

var errNoProgress = errors.New("no row was executed")

// round executes rows in one transaction, and reports whether more are waiting.
func (p *partition) round(ctx context.Context) (more bool, err error) {
	if !p.host.Ready() {
		return false, nil
	}
	b, err := p.store.lock(ctx, p.number, p.limit)
	if err != nil {
		p.warn(ctx, "cannot read the outbox; retrying", "table", p.cfg.Table, "err", err)
	}
	if b == nil {
		return false, err
	}
	done, discarded := p.execute(ctx, b.rows)
	if err := b.commit(done); err != nil {
		p.warn(ctx, "cannot delete executed outbox rows; they will be executed again", "table", p.cfg.Table, "err", err)
		return false, err
	}
	p.counters.executed.Add(uint64(len(done) - discarded))
	p.counters.discarded.Add(uint64(discarded))
	if more = b.more || len(done) < len(b.rows); more {
		p.limit = min(max(2*len(done), minBatchSize), p.cfg.BatchSize)
	}
	if len(done) == 0 {
		return false, errNoProgress
	}
	return more, nil
}
