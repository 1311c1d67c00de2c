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
)

// table is a store in memory, together with the broker that executes its rows.
type table struct {
	mu       sync.Mutex
	rows     map[int][]row // by partition
	locked   map[int]bool
	notify   chan string
	fails    func() bool // decides on each database call and command
	executed map[string]bool
	order    []string // the keys of rows, without repeats
	// ownersFail moves the failures of commands from their start, like a rate limit, to their acknowledgement.
	ownersFail bool
}

func newTable() *table {
	return &table{rows: map[int][]row{}, locked: map[int]bool{}, notify: make(chan string), executed: map[string]bool{}, fails: func() bool { return false }}
}

var errPlanned = errors.New("planned failure")

func (t *table) insert(partition int, key, method string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows[partition] = append(t.rows[partition], row{id: key, key: key, method: method})
}

func (t *table) lock(_ context.Context, partition, limit int) (*batch, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := t.rows[partition]
	if t.fails() {
		return nil, errPlanned
	} else if t.locked[partition] || len(rows) == 0 {
		return nil, nil
	}
	t.locked[partition] = true
	return &batch{rows: slices.Clone(rows[:min(limit, len(rows))]), more: len(rows) >= limit, commit: func(done []row) error {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.locked[partition] = false; t.fails() {
			return errPlanned
		}
		t.rows[partition] = slices.DeleteFunc(t.rows[partition], func(r row) bool {
			return slices.ContainsFunc(done, func(d row) bool { return d.id == r.id })
		})
		return nil
	}}, nil
}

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

func (t *table) strayPartition(context.Context) (string, error) { return "", nil }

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
func (t *table) prepare(_, key, method string, _ []byte) Command {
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
			t.executed[key], t.order = true, append(t.order, key)
		}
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
func (t *table) start(cfg Config, c *counters, prepare func(_, _, _ string, _ []byte) Command) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		newConsumer(cfg.withDefaults(), Host{Prepare: prepare, Ready: func() bool { return true }, Logger: slog.New(slog.DiscardHandler)}, t, c).run(ctx)
	})
	return func() { cancel(); running.Wait() }
}

// The whole partition keeps its order if rows are refused at their start. If owners refuse them, each channel keeps its order, also
// relative to the commands without a channel.
func TestRowsKeepTheirOrderThroughFailures(t *testing.T) {
	const partitions, each = 3, 300
	channels := []string{"a", "b", "c", "d", "e", ""}
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			table, random, counted := newTable(), rand.New(rand.NewPCG(seed, 0)), new(counters)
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
		table, counted := newTable(), new(counters)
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
		defer table.start(Config{Partitions: 2, PollInterval: time.Hour, NotificationChannel: "outbox"}, new(counters), table.prepare)()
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

func TestUnfinishedCommandContinuesInTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, counted := newTable(), new(counters)
		table.insert(0, "a", "broadcast")
		defer table.start(Config{}, counted, func(_, _, _ string, _ []byte) Command {
			remaining := 50
			return command{start: func() (bool, error) {
				if remaining--; remaining > 0 {
					return true, errPlanned
				}
				return false, nil
			}, wait: func() (bool, error) { return false, nil }}
		})()
		if time.Sleep(time.Minute); counted.executed.Load() != 1 {
			t.Error("the command did not finish")
		}
	})
}

func TestLastingDatabaseErrorsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, counted, down := newTable(), new(counters), new(atomic.Bool)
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
			if time.Sleep(step.lasts); counted.failure() != step.want {
				t.Errorf("step %d: the failure is %q, want %q", i, counted.failure(), step.want)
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
