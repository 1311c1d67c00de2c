package outbox

import (
	"bytes"
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/limits/inflight"
)

func (t *table) fill(rows, size int) {
	for i := range rows {
		t.insertSized(0, strconv.Itoa(i+1), "a", size)
	}
}

// replaceNodes runs two consumers at a time, and replaces them with new ones that know only the table and the log.
func (t *table) replaceNodes(times int, m *monitor, prepare func(_, _, _ string, _ []byte) Command) {
	for range times {
		first, second := t.start(Config{}, m, prepare), t.start(Config{}, m, prepare)
		time.Sleep(7 * time.Second)
		first()
		second()
	}
}

func TestUndeletableRowIsExecutedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, m := newTable(), new(monitor)
		table.fill(100, 10)
		table.protected = func(id string) bool { return id == "40" }
		table.replaceNodes(10, m, table.prepare)
		table.insert(0, "101", "a")
		defer table.start(Config{}, m, table.prepare)()
		time.Sleep(time.Minute)
		if s := m.stats(); table.starts != 101 || s.Executed != 100 || !s.Stalled || !strings.Contains(s.Causes[0], "row 40 was executed, but cannot be deleted") {
			t.Errorf("%d starts, want 101; %+v", table.starts, s)
		}
		table.change(func() { table.protected = func(string) bool { return false } })
		time.Sleep(3 * sweepInterval)
		if stored, _ := table.log.Rows(CheckpointTable); table.starts != 101 || m.stats().Executed != 101 || m.stats().Stalled || len(stored) > 0 {
			t.Errorf("%d starts, want 101; %+v; checkpoints %v", table.starts, m.stats(), stored)
		}
	})
}

func TestMarkDoesNotApplyToAnotherRowWithTheID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, m := newTable(), new(monitor)
		table.insert(0, "1", "old")
		table.protected = func(string) bool { return true }
		table.replaceNodes(1, m, table.prepare)
		table.rows[0], table.protected = nil, func(string) bool { return false }
		table.insert(0, "1", "new")
		if table.replaceNodes(1, m, table.prepare); len(table.delivered()) != 2 {
			t.Errorf("delivered %v, want both rows", table.delivered())
		}
	})
}

func TestCheckpointIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, m, cfg := newTable(), new(monitor), Config{Partitions: 128, PollInterval: time.Hour}
		table.fill(600, 10)
		table.protected = func(string) bool { return true }
		defer table.start(cfg, m, table.prepare)()
		time.Sleep(45 * time.Second)
		if s := m.stats(); len(table.delivered()) != checkpointCapacity(cfg.Partitions) || !s.Stalled || !strings.Contains(s.Causes[0], "partition 0 has stopped") {
			t.Errorf("%d rows were executed; %+v", len(table.delivered()), s)
		}
	})
}

func TestKeysCoverTheRowButNotItsVersion(t *testing.T) {
	keyWith := func(changed int, identify func(*row) string) string {
		columns := slices.Repeat([][]byte{[]byte("1")}, bodyColumn+2)
		columns[changed] = []byte("2")
		r := decodeRow("server", strconv.Itoa(changed), columns)
		r.setPayload(columns[bodyColumn], true)
		return identify(&r)
	}
	for name, c := range map[string]struct {
		identify func(*row) string
		covered  []int
	}{
		"fingerprint": {(*row).fingerprint, []int{idColumn, tableColumn, xminColumn, timesColumn, methodColumn, bodyColumn}},
		"key":         {(*row).key, []int{idColumn, fileColumn, createdColumn, methodColumn, bodyColumn}},
	} {
		for column := range bodyColumn + 1 {
			if changes := keyWith(column, c.identify) != keyWith(bodyColumn+1, c.identify); changes != slices.Contains(c.covered, column) {
				t.Errorf("that column %d changes the %s is %t", column, name, changes)
			}
		}
	}
}

func TestMarksFollowTheirRow(t *testing.T) {
	update := func(r *row) { r.origin, r.times = "later", "later" }
	edit := func(r *row) { r.setPayload([]byte("other"), false) }
	restart := func(r *row) { r.serverStart = "later" }
	truncate := func(r *row) { r.storage = "other" }
	redate := func(r *row) { r.created = "later" }
	for name, c := range map[string]struct {
		created string
		changes []func(*row)
		applies bool
	}{
		"an update and a restart":            {"1", []func(*row){update, restart}, true},
		"the same without a creation time":   {"", []func(*row){update, restart}, true},
		"a new payload":                      {"1", []func(*row){update, edit}, true},
		"a new creation time":                {"1", []func(*row){update, redate}, true},
		"a new payload without a time":       {"", []func(*row){edit}, false},
		"a new row":                          {"1", []func(*row){edit, redate}, false},
		"an equal command after a failover":  {"1", []func(*row){restart, redate}, false},
		"an equal time after a failover":     {"1", []func(*row){restart, edit}, false},
		"an equal command in an empty table": {"1", []func(*row){truncate, redate}, false},
	} {
		r := &row{id: "1", created: c.created}
		m := mark{}.of(r)
		for _, change := range c.changes {
			change(r)
		}
		if m.appliesTo(r) != c.applies {
			t.Errorf("%s: that the mark applies is not %t", name, c.applies)
		}
	}
}

func TestMarksOfLevel5AreConverted(t *testing.T) {
	r := decodeRow("7001", "start", bytes.Fields([]byte("12 16384 733 time file created publish 2")))
	if want := shortHash([]byte("2 1217 7001 16384 733 124 time7 publish" + string(r.digest[:]))); r.fingerprint() != want {
		t.Errorf("the fingerprint is %s, and stored marks have %s", r.fingerprint(), want)
	}
	synctest.Test(t, func(t *testing.T) {
		table, m := newTable(), new(monitor)
		table.insert(0, "1", "a")
		table.protected = func(string) bool { return true }
		table.replaceNodes(1, m, table.prepare)
		stored, _ := table.log.Rows(CheckpointTable)
		old := []byte(`{"marks":{"1":{"f":"` + table.rows[0][0].fingerprint() + `"}}}`)
		if _, err := table.log.Put(t.Context(), tables.Put{Table: CheckpointTable, Key: stored[0].Key, Value: old}); err != nil {
			t.Fatal(err)
		}
		table.replaceNodes(1, m, table.prepare)
		table.rows[0][0].origin = "updated"
		if table.replaceNodes(1, m, table.prepare); table.starts != 1 {
			t.Errorf("the row was started %d times", table.starts)
		}
	})
}

func TestUnreadableRowsStopNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, m := newTable(), new(monitor)
		table.fill(500, 10)
		for i := 0; i < 500; i += 10 {
			table.rows[0][i].method = unreadableMethod
		}
		defer table.start(Config{}, m, table.prepare)()
		if time.Sleep(time.Second); len(table.delivered()) != 450 {
			t.Errorf("%d of 450 rows were delivered", len(table.delivered()))
		}
		time.Sleep(2 * time.Minute)
		if s := m.stats(); !s.Stalled || s.Failure != "" || s.Discarded != 0 || len(s.Causes) != 1 || !strings.Contains(s.Causes[0], "cannot be read: planned failure") {
			t.Errorf("%+v", s)
		}
		table.change(func() {
			for i := range table.rows[0] {
				table.rows[0][i].method = "a"
			}
		})
		if time.Sleep(4 * sweepInterval); len(table.delivered()) != 500 || m.stats().Stalled {
			t.Errorf("%d of 500 rows were delivered after the correction; %+v", len(table.delivered()), m.stats())
		}
	})
}

// counting is a Resumable that takes one step for each attempt.
type counting struct {
	command
	next  int
	steps *atomic.Int64
}

func (c *counting) Start(context.Context) (bool, error) {
	c.steps.Add(1)
	if c.next++; c.next < 200 {
		return true, errPlanned
	}
	return false, nil
}

func (c *counting) Wait() (bool, error)    { return false, nil }
func (c *counting) Progress() string       { return strconv.Itoa(c.next) }
func (c *counting) Resume(progress string) { c.next, _ = strconv.Atoi(progress) }

func TestUnfinishedCommandContinuesOnAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, m, steps := newTable(), new(monitor), new(atomic.Int64)
		table.insert(0, "1", "broadcast")
		table.replaceNodes(12, m, func(_, _, _ string, _ []byte) Command { return &counting{steps: steps} })
		if stored, _ := table.log.Rows(CheckpointTable); m.executed.Load() != 1 || steps.Load() != 200 || len(stored) > 0 {
			t.Errorf("%d rows were executed in %d steps, want 1 in 200; checkpoints %v", m.executed.Load(), steps.Load(), stored)
		}
	})
}

func TestRowsCrossTheLinkAboutOnce(t *testing.T) {
	for name, c := range map[string]struct {
		rows, size, bandwidth int
		perRow                time.Duration
	}{
		"100 Mbit/s":                {1000, 500_000, 12_500_000, 0},
		"1 Mbit/s":                  {20, 2_000_000, 125_000, 0},
		"commands that are limited": {1000, 20_000, 0, 100 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			table, m := newTable(), new(monitor)
			table.bandwidth = c.bandwidth
			var slow atomic.Bool
			defer table.start(Config{}, m, func(app, key, method string, payload []byte) Command {
				inner := table.prepare(app, key, method, payload)
				return command{method, func() (bool, error) {
					if slow.Load() {
						time.Sleep(c.perRow)
					}
					return inner.Start(t.Context())
				}, inner.Wait}
			})()
			table.fill(2000, 1) // The window grows.
			time.Sleep(10 * time.Second)
			slow.Store(true)
			table.fill(c.rows, c.size)
			time.Sleep(6 * time.Minute)
			table.change(func() {
				if len(table.rows[0]) > 0 || table.sent > c.rows*c.size*5/4 {
					t.Errorf("%s: %d rows are left, and %d bytes were sent for %d", name, len(table.rows[0]), table.sent, c.rows*c.size)
				}
			})
		})
	}
}

func TestMemoryIsChargedToTheApp(t *testing.T) {
	const size = 15 << 20
	synctest.Test(t, func(t *testing.T) {
		pool := new(inflight.Pool)
		pool.Resize(1 << 30)
		loud, quiet, m := newTable(), newTable(), new(monitor)
		loud.memory, loud.bandwidth, quiet.bandwidth = newMemory(pool), 10<<20, 10<<20
		quiet.memory = loud.memory
		for i := range 16 {
			loud.insertSized(i, strconv.Itoa(i), "a", size)
		}
		quiet.insertSized(0, "1", "a", 1<<20)
		stop := loud.start(Config{App: "loud", Partitions: 16}, m, loud.prepare)
		synctest.Wait()
		defer quiet.start(Config{App: "quiet"}, new(monitor), quiet.prepare)()
		if time.Sleep(time.Second); len(quiet.delivered()) != 1 || pool.Used() < size {
			t.Errorf("the other app has delivered %v, and %d bytes of the pool are in use", quiet.delivered(), pool.Used())
		}
		for range 150 {
			if time.Sleep(time.Second); m.stats().Bytes > appBytes+size {
				t.Fatalf("%d bytes are reserved", m.stats().Bytes)
			}
		}
		if stop(); len(loud.delivered()) != 16 || pool.Used() != 0 || m.stats().Bytes != 0 {
			t.Errorf("%d rows were delivered, and %d bytes of the pool are in use", len(loud.delivered()), pool.Used())
		}
	})
}

func TestEveryStallIsReported(t *testing.T) {
	refused := func(_, _, _ string, _ []byte) Command {
		return command{"a", func() (bool, error) { return true, errPlanned }, nil}
	}
	for cause, arrange := range map[string]func(*table){
		"row 1 cannot be executed: planned failure": func(t *table) { t.fill(50, 1) },
		"its partition 7 is not from 0 to 0":        func(t *table) { t.insert(7, "1", "a") },
		"no memory for the 1048576 bytes of row 1": func(t *table) {
			t.memory.pool = new(inflight.Pool)
			t.memory.pool.Resize(1 << 20)
			t.fill(1, 1<<20)
		},
		"": func(t *table) { t.fill(1, 1); t.locked[0] = true },
	} {
		synctest.Test(t, func(t *testing.T) {
			table, m := newTable(), new(monitor)
			arrange(table)
			defer table.start(Config{}, m, refused)()
			if time.Sleep(stallAfter); m.stats().Stalled {
				t.Errorf("%s: reported too early", cause)
			}
			time.Sleep(2 * watchInterval)
			if s := m.stats(); !s.Stalled || s.OldestID != "1" || s.OldestAge != 35*time.Second || !strings.Contains(strings.Join(s.Causes, ";"), cause) {
				t.Errorf("%s: %+v", cause, s)
			}
			table.change(func() { clear(table.rows) })
			if time.Sleep(watchInterval); m.stats().Stalled || m.stats().OldestAge != 0 {
				t.Errorf("%s: after the rows are gone: %+v", cause, m.stats())
			}
		})
	}
}

// hanging is a database that accepts queries and never answers.
type hanging struct{ *table }

func (hanging) bounds(ctx context.Context) (bounds, error) {
	<-ctx.Done()
	return bounds{}, ctx.Err()
}

func TestSilentDatabaseIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(monitor)
		go (&consumer{store: hanging{}, monitor: m}).watch(t.Context())
		if time.Sleep(stallAfter + time.Second); !strings.Contains(m.stats().Failure, "has not succeeded for 31s") {
			t.Errorf("%+v", m.stats())
		}
	})
}

// The model is a queue whose rows arrive and leave at random rates.
func TestAgeFollowsTheOldestRow(t *testing.T) {
	for seed := range uint64(20) {
		random, now := rand.New(rand.NewPCG(seed, 0)), time.Unix(0, 0)
		var e ageEstimator
		var arrived []time.Time
		for first := 0; now.Before(time.Unix(5000, 0)); now = now.Add(watchInterval) {
			arrived = append(arrived, slices.Repeat([]time.Time{now}, random.IntN(20))...)
			first = min(first+random.IntN(1+2*int(seed)), len(arrived))
			b, want := bounds{}, time.Duration(0)
			if first < len(arrived) {
				b, want = bounds{first: strconv.Itoa(first), last: strconv.Itoa(len(arrived) - 1)}, now.Sub(arrived[first])
			}
			if got := e.add(b, now); got > want || got < want/2 || want < 10*time.Minute && got != want || len(e.samples) > maxSamples {
				t.Fatalf("seed %d: the age is %v, want %v", seed, got, want)
			}
		}
	}
}

func TestRowThatIsCommittedLateIsYoung(t *testing.T) {
	var e ageEstimator
	e.add(bounds{first: "10", last: "20"}, time.Unix(0, 0))
	if age := e.add(bounds{first: "5", last: "30"}, time.Unix(60, 0)); age != 0 {
		t.Errorf("the age is %v", age)
	}
}

func FuzzRemoveSpaces(f *testing.F) {
	f.Add(`{"a b": [1, "\\", "\" ", {"c": null}], "d": " \u0020é"}`)
	f.Add(`"\`)
	f.Fuzz(func(t *testing.T, text string) {
		var want bytes.Buffer
		got := removeSpaces([]byte(text))
		if !strings.ContainsAny(text, "\t\r\n") && json.Compact(&want, []byte(text)) == nil && !bytes.Equal(got, want.Bytes()) {
			t.Errorf("got %s, want %s", got, &want)
		}
	})
}
