package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables/tablestest"
)

// table is a store in memory, together with the broker that executes its rows and the cluster's log.
type table struct {
	mu       sync.Mutex
	rows     map[int][]row // by partition
	locked   map[int]bool
	notify   chan string
	fails    func() bool // decides on each database call and command
	executed map[string]bool
	order    []string // the payloads of rows, without repeats
	starts   int      // with repeats
	// ownersFail moves the failures of commands from their start, like a rate limit, to their acknowledgement.
	ownersFail bool

	protected func(id string) bool // rows that cannot be deleted
	sent      int                  // bytes of payloads
	bandwidth int                  // bytes per second, or 0

	log    *tablestest.Log
	memory *memory
}

func newTable() *table {
	return &table{
		rows: map[int][]row{}, locked: map[int]bool{}, notify: make(chan string), executed: map[string]bool{}, fails: func() bool { return false },
		protected: func(string) bool { return false }, log: tablestest.New(), memory: newMemory(nil),
	}
}

var errPlanned = errors.New("planned failure")

// insert adds a row whose payload is its ID.
func (t *table) insert(partition int, id, method string) {
	t.insertSized(partition, id, method, len(id))
}

func (t *table) insertSized(partition int, id, method string, size int) {
	r := row{id: id, origin: id, method: method, size: size}
	r.setPayload([]byte(id), false)
	t.change(func() { t.rows[partition] = append(t.rows[partition], r) })
}

func (t *table) change(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *table) lock(_ context.Context, partition int) (transaction, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.fails() {
		return nil, errPlanned
	} else if t.locked[partition] {
		return nil, nil
	}
	t.locked[partition] = true
	return &tableTransaction{table: t, partition: partition}, nil
}

func (t *table) evict(context.Context, int) (string, error) { return "", nil }

func (t *table) bounds(context.Context) (b bounds, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for partition, rows := range t.rows {
		if len(rows) > 0 {
			b = bounds{rows[0].id, rows[len(rows)-1].id, strconv.Itoa(partition)}
		}
	}
	return b, nil
}

type tableTransaction struct {
	*table
	partition int
	deleted   []string
}

func (t *tableTransaction) transfer(bytes int) (took time.Duration) {
	t.change(func() {
		if t.sent += bytes; t.bandwidth > 0 {
			took = time.Duration(bytes) * time.Second / time.Duration(t.bandwidth)
		}
	})
	time.Sleep(took)
	return took
}

func (t *tableTransaction) read(_ context.Context, skip []string, maxRows, maxBytes int) (rows []row, _ error) {
	total := 0
	t.change(func() {
		for _, r := range t.rows[t.partition] {
			if slices.Contains(skip, r.id) {
				continue
			}
			r.unread = total+r.size > maxBytes
			if rows = append(rows, r); r.unread {
				break
			}
			if total += r.size; len(rows) == maxRows {
				break
			}
		}
	})
	t.transfer(total)
	return rows, readError(rows)
}

func (t *tableTransaction) readSmall(_ context.Context, skip []string, maxRows int) (rows []row, foundLarge bool, _ error) {
	total, selected := 0, 0
	t.change(func() {
		for _, r := range t.rows[t.partition] {
			if slices.Contains(skip, r.id) {
				continue
			}
			if r.size > smallRowBytes {
				foundLarge = true
			} else if total += r.size; !foundLarge {
				rows = append(rows, r)
			}
			if selected++; selected == maxRows {
				break
			}
		}
	})
	t.transfer(total)
	return rows, foundLarge, readError(rows)
}

func (t *tableTransaction) load(_ context.Context, r *row, w *window) error {
	for rest := r.size; rest > 0; {
		part := min(rest, w.bytes)
		w.transferred(part, t.transfer(part), part == w.bytes)
		rest -= part
	}
	r.unread = false
	return nil
}

func (t *tableTransaction) list(_ context.Context, skip []string, maxRows int) (ids []string, _ error) {
	t.change(func() {
		for _, r := range t.rows[t.partition] {
			if len(ids) < maxRows && !slices.Contains(skip, r.id) {
				ids = append(ids, r.id)
			}
		}
	})
	return ids, nil
}

func (t *tableTransaction) identify(_ context.Context, ids []string) (identified, error) {
	found := identified{map[string]*row{}, map[string]error{}}
	t.change(func() {
		for _, r := range t.rows[t.partition] {
			switch {
			case !slices.Contains(ids, r.id):
			case r.method == unreadableMethod:
				found.faults[r.id] = errPlanned
			default:
				found.rows[r.id] = &r
			}
		}
	})
	return found, nil
}

// unreadableMethod fails every read that includes its row.
const unreadableMethod = "unreadable"

func readError(rows []row) error {
	if slices.ContainsFunc(rows, func(r row) bool { return r.method == unreadableMethod }) {
		return errUnreadable
	}
	return nil
}

func (t *tableTransaction) confirm(context.Context) (time.Time, error) { return time.Now(), nil }

func (t *tableTransaction) delete(ids []string, _ time.Duration) (d deletion, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		if t.protected(id) {
			d.kept, d.reason = append(d.kept, id), errPlanned
		} else {
			t.deleted = append(t.deleted, id)
		}
	}
	return d, nil
}

func (t *tableTransaction) commit() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.locked[t.partition] = false; t.fails() {
		return errPlanned
	}
	t.rows[t.partition] = slices.DeleteFunc(t.rows[t.partition], func(r row) bool { return slices.Contains(t.deleted, r.id) })
	return nil
}

func (t *tableTransaction) abort() { t.change(func() { t.locked[t.partition] = false }) }

func (t *table) listen(ctx context.Context, notified func(string)) error {
	for {
		select {
		case payload := <-t.notify:
			notified(payload)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// command is a Command made of functions.
type command struct {
	channel     string
	start, wait func() (bool, error)
}

func (c command) Channel() string                     { return c.channel }
func (c command) Start(context.Context) (bool, error) { return c.start() }
func (c command) Wait() (bool, error)                 { return c.wait() }

const roundTrip = time.Millisecond // of fake time

// prepare uses the method as the channel.
func (t *table) prepare(_, key, method string, payload []byte) Command {
	var answered time.Time
	var refusal error
	return command{method, func() (bool, error) {
		t.mu.Lock()
		defer t.mu.Unlock()
		switch answered, refusal = time.Now().Add(roundTrip), nil; {
		case method == "invalid":
			return false, errPlanned
		case t.fails():
			if refusal = errPlanned; !t.ownersFail {
				return true, refusal
			}
		case !t.executed[key]:
			t.executed[key], t.order = true, append(t.order, string(payload))
		}
		t.starts++
		return false, nil
	}, func() (bool, error) {
		time.Sleep(time.Until(answered))
		return refusal != nil, refusal
	}}
}

func (t *table) delivered() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.order)
}

// start runs a consumer, and returns a function that stops it.
func (t *table) start(cfg Config, m *monitor, prepare func(_, _, _ string, _ []byte) Command) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	host := Host{
		Prepare: prepare, Ready: func() bool { return true }, Log: t.log, Now: time.Now,
		Logger: slog.New(slog.DiscardHandler),
	}
	running.Go(func() { newConsumer(cfg.withDefaults(), host, t, m, t.memory).run(ctx) })
	return func() { cancel(); running.Wait() }
}

// The whole partition keeps its order if rows are refused at their start. If owners refuse them, each channel keeps its order, also
// relative to the commands without a channel.
func TestRowsKeepTheirOrderThroughFailures(t *testing.T) {
	const partitions, each = 3, 300
	channels := []string{"a", "b", "c", "d", "e", ""}
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			table, random, counted := newTable(), rand.New(rand.NewPCG(seed, 0)), new(monitor)
			table.fails, table.ownersFail = func() bool { return random.IntN(4) == 0 }, seed%2 == 1
			var want []string
			for i := range partitions * each {
				method := channels[random.IntN(len(channels))]
				key := fmt.Sprint(i%partitions, "/", method, "/", i)
				if i%100 == 0 {
					method = "invalid"
				} else {
					want = append(want, key)
				}
				table.insert(i%partitions, key, method)
			}
			cfg := Config{Partitions: partitions, BatchSize: 1 + 20*int(seed)}
			defer table.start(cfg, counted, table.prepare)()
			for range 200 {
				stop := table.start(cfg, counted, table.prepare)
				time.Sleep(700 * time.Millisecond)
				stop()
			}
			for p := range partitions {
				for _, channel := range channels {
					unrelated := func(key string) bool {
						parts := strings.Split(key, "/")
						return parts[0] != strconv.Itoa(p) || table.ownersFail && parts[1] != channel && parts[1] != ""
					}
					if got, want := slices.DeleteFunc(table.delivered(), unrelated), slices.DeleteFunc(slices.Clone(want), unrelated); !slices.Equal(got, want) {
						t.Fatalf("seed %d, partition %d:\n got %v\nwant %v", seed, p, got, want)
					}
				}
			}
			if executed, discarded := counted.executed.Load(), counted.discarded.Load(); executed != 891 || discarded != 9 {
				t.Errorf("seed %d: counted %d executed and %d discarded rows, want 891 and 9", seed, executed, discarded)
			}
		})
	}
}

func TestChannelsShareARoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, counted := newTable(), new(monitor)
		for i := range 90 {
			table.insert(0, strconv.Itoa(i), strconv.Itoa(i%30))
		}
		defer table.start(Config{}, counted, table.prepare)()
		if time.Sleep(3*roundTrip + 1); counted.executed.Load() != 90 {
			t.Errorf("%d of 90 rows on 30 channels were started in three round trips", len(table.delivered()))
		}
	})
}

func TestNotificationsEndTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newTable()
		defer table.start(Config{Partitions: 2, PollInterval: time.Hour, NotificationChannel: "outbox"}, new(monitor), table.prepare)()
		for i, payload := range []string{"1", "", "7"} {
			synctest.Wait()
			table.insert(1, strconv.Itoa(i), "publish")
			table.notify <- payload
			if time.Sleep(time.Second); len(table.delivered()) != i+1 {
				t.Fatalf("the notification %q did not start a round", payload)
			}
		}
	})
}

func TestLastingDatabaseErrorsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, counted, down := newTable(), new(monitor), new(atomic.Bool)
		table.fails = down.Load
		table.insert(0, "over a limit", "a")
		limited := func(_, _, _ string, _ []byte) Command {
			return command{"a", func() (bool, error) { return true, errPlanned }, nil}
		}
		defer table.start(Config{Partitions: 2, PollInterval: time.Second}, counted, limited)()
		for i, step := range []struct {
			down  bool
			lasts time.Duration
			want  string
		}{{false, time.Minute, ""}, {true, 4 * time.Second, ""}, {true, 10 * time.Second, errPlanned.Error()}, {false, 2 * maxBackoff, ""}} {
			down.Store(step.down)
			if time.Sleep(step.lasts); counted.stats().Failure != step.want {
				t.Errorf("step %d: the failure is %q, want %q", i, counted.stats().Failure, step.want)
			}
		}
	})
}

func TestChecks(t *testing.T) {
	for name, valid := range map[string]bool{
		"outbox": true, "App.Outbox_1": true, `"my app"."a""b"`: true, "": false, "a; DROP TABLE b": false, `"a" b"`: false, "a--": false, "a\n": false,
	} {
		if err := CheckTable(name); (err == nil) != valid {
			t.Errorf("table %q: %v", name, err)
		}
	}
	for dsn, want := range map[string]string{
		"postgres://u:hunter2@127.0.0.1:1/shop?pool_max_conns=2": "127.0.0.1:1/shop", " host=127.0.0.1 port=1 dbname=shop password=hunter2\n": "127.0.0.1:1/shop",
		"postgres://u:hunter2/x@127.0.0.1/shop": "must be a PostgreSQL", "hunter2": "must be a PostgreSQL", "": "must be a PostgreSQL",
		"postgres://u:hunter2@127.0.0.1/shop?sslmode=verify-full&sslrootcert=/missing.pem": "/missing.pem",
	} {
		got := Describe(dsn)
		if err := CheckDSN(dsn); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q", dsn, got, want)
		}
	}
}
