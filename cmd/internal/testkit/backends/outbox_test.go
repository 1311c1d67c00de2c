//go:build integration

package backends

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/backend/outbox"
)

// createOutbox creates the table of docs/backend/outbox.md in a schema of its own.
func createOutbox(t *testing.T) string {
	table := fmt.Sprint("outbox", destinations.Add(1), ".outbox")
	page, err := os.ReadFile("../../../../docs/backend/outbox.md")
	if err != nil {
		t.Fatal(err)
	}
	schema, _, _ := strings.Cut(table, ".")
	execute(t, "CREATE SCHEMA "+schema)
	for _, block := range regexp.MustCompile("(?s)```sql\n(CREATE .*?)```").FindAllSubmatch(page, -1) {
		execute(t, "SET search_path = "+schema+"; "+string(block[1]))
	}
	return table
}

// subscriber records the numbers that each channel receives. The client's lock guards it.
type subscriber struct {
	client.Ignore
	attached int
	numbers  map[string][]int
}

func (s *subscriber) Attached(*client.Channel, *wire.ProtocolMessage, bool) { s.attached++ }

func (s *subscriber) Received(ch *client.Channel, pm *wire.ProtocolMessage) {
	for _, m := range pm.Messages {
		n, _ := strconv.Atoi(string(m.Data))
		s.numbers[ch.Name] = append(s.numbers[ch.Name], n)
	}
}

// checkSequence reports a number that is lost, repeated or out of order.
func checkSequence(got []int, first, step int) error {
	for i, n := range got {
		if want := first + i*step; n != want {
			return fmt.Errorf("message %d is row %d, want row %d", i, n, want)
		}
	}
	return nil
}

func TestOutboxCheckFindsPlantedFaults(t *testing.T) {
	for _, got := range [][]int{{1, 9}, {1, 5, 5}, {5, 1}} {
		if checkSequence(got, 1, 4) == nil {
			t.Errorf("%v was accepted", got)
		}
	}
}

// metric sums the series of a node whose lines match a pattern.
func metric(t *testing.T, n *process.Node, pattern string) (sum float64) {
	_, page := request(t, "GET", n.Admin+"/metrics", "")
	for _, m := range regexp.MustCompile(`(?m)^innkeeper_`+pattern+`\S* (\S+)$`).FindAllStringSubmatch(page, -1) {
		value, _ := strconv.ParseFloat(m[1], 64)
		sum += value
	}
	return sum
}

// TestOutboxFailover delivers 20,000 rows to an Ably client. Whenever the rate limit holds rows back, it kills the node that is executing
// them, or in the last phase PostgreSQL.
func TestOutboxFailover(t *testing.T) {
	const phases, each, partitions = 4, 5000, 4
	table := createOutbox(t)
	nodes, bin := startApp(t, 3, config.App{Outboxes: []config.Outbox{{
		ID: "orders", DSN: postgres(t).DSN(), Table: table, Partitions: partitions, NotificationChannel: "outbox",
		TLS: config.TLS{CAFile: postgres(t).path("cert.pem")},
	}}})
	limit := func(n *process.Node, rate int) {
		eventually(t, func() error {
			if status, body := request(t, "PATCH", n.Admin+"/v1/apps/demo/limits", fmt.Sprintf(`{"messageRate":{"hard":%d}}`, rate)); status != http.StatusOK {
				return fmt.Errorf("status %d: %s", status, body)
			}
			return nil
		})
	}
	s := &subscriber{numbers: map[string][]int{}}
	c := connectWith(t, nodes, s)
	locked := func(f func() error) func() error {
		return func() error {
			c.Lock()
			defer c.Unlock()
			return f()
		}
	}
	c.Lock()
	for p := range partitions {
		c.Attach(fmt.Sprint("orders:", p), 0)
	}
	c.Unlock()
	eventually(t, locked(func() error {
		if s.attached < partitions {
			return fmt.Errorf("%d channels are attached", s.attached)
		}
		return nil
	}))

	const refusals = `limit_refused_total\{[^}]*messageRate`
	for phase := range phases {
		const lowRate = 20 // even an overloaded machine exceeds it
		limit(nodes[0], lowRate)
		before := map[*process.Node]float64{}
		eventually(t, func() error {
			for _, n := range nodes {
				if !n.IsReady() || metric(t, n, "partitions_uncopied") > 0 || metric(t, n, `limit\{[^}]*messageRate[^}]*hard`) != lowRate {
					return fmt.Errorf("%s is not ready, or lacks replicas or the limit", n.Name)
				}
				before[n] = metric(t, n, refusals)
			}
			return nil
		})
		execute(t, fmt.Sprintf(`INSERT INTO %s (method, partition, payload)
			SELECT 'publish', n %% %d, jsonb_build_object('channel', 'orders:' || n %% %[2]d, 'data', n) FROM generate_series(%d, %d) n`,
			table, partitions, phase*each, (phase+1)*each-1))
		var busy *process.Node
		eventually(t, func() error {
			i := slices.IndexFunc(nodes, func(n *process.Node) bool { return metric(t, n, refusals) > before[n] })
			if i < 0 {
				return fmt.Errorf("phase %d does not reach the rate limit", phase)
			}
			busy = nodes[i]
			return nil
		})
		if phase == phases-1 {
			postgres(t).Crash()
			if err := postgres(t).Start(t.Context()); err != nil {
				t.Fatal(err)
			}
		} else {
			process.Kill(busy)
		}
		limit(nodes[(slices.Index(nodes, busy)+1)%len(nodes)], 4000)
		t.Logf("phase %d: %s rows were in the table after the crash", phase, execute(t, "SELECT count(*) FROM "+table)[0])
		eventually(t, locked(func() error {
			for p := range partitions {
				got := s.numbers[fmt.Sprint("orders:", p)]
				if err := checkSequence(got, p, partitions); err != nil {
					t.Fatalf("partition %d: %v", p, err)
				}
				if want := (phase + 1) * each / partitions; len(got) != want {
					return fmt.Errorf("partition %d has delivered %d rows, want %d", p, len(got), want)
				}
			}
			return nil
		}))
		awaitEmpty(t, table)
		if phase < phases-1 {
			if err := busy.Start(bin); err != nil {
				t.Fatal(err)
			}
			eventually(t, func() error {
				if !busy.IsReady() {
					return fmt.Errorf("%s is not ready after its restart", busy.Name)
				}
				return nil
			})
		}
	}
	c.Lock()
	defer c.Unlock()
	for channel, got := range s.numbers {
		if len(got) != phases*each/partitions {
			t.Errorf("%s has received %d messages in the end", channel, len(got))
		}
	}
}

func awaitEmpty(t *testing.T, table string) {
	t.Helper()
	eventually(t, func() error {
		if count := execute(t, "SELECT count(*) FROM "+table)[0]; count != "0" {
			return fmt.Errorf("%s has %s rows", table, count)
		}
		return nil
	})
}

// recorder consumes an outbox without a node.
type recorder struct {
	t   *testing.T
	log string
	set *outbox.Set

	mu             sync.Mutex
	payloads, keys []string
}

// command is an outbox.Command that always succeeds.
type command func()

func (c command) Channel() string                     { return "" }
func (c command) Start(context.Context) (bool, error) { c(); return false, nil }
func (c command) Wait() (bool, error)                 { return false, nil }

func record(t *testing.T, cfg outbox.Config, options ...func(*outbox.Host)) *recorder {
	r := &recorder{t: t, log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(r.log)
	if err != nil {
		t.Fatal(err)
	}
	host := outbox.Host{
		Log: tablestest.New(), Now: time.Now,
		Ready: func() bool { return true }, Logger: slog.New(slog.NewTextHandler(log, nil)),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
		Prepare: func(_, key, method string, payload []byte) outbox.Command {
			return command(func() {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.payloads, r.keys = append(r.payloads, fmt.Sprintf("%s%.20s", method, payload)), append(r.keys, key)
			})
		},
	}
	for _, option := range options {
		option(&host)
	}
	r.set = outbox.NewSet(host)
	if cfg.ID = cmp.Or(cfg.ID, "test"); cfg.DSN == "" {
		cfg.DSN = postgres(t).DSN()
	}
	r.set.Apply([]outbox.Config{cfg})
	var running sync.WaitGroup
	running.Go(func() { r.set.Run(t.Context()) })
	t.Cleanup(func() { running.Wait(); log.Close() })
	return r
}

// expect waits until exactly these rows have been executed, and returns their keys.
func (r *recorder) expect(want ...string) (keys []string) {
	r.t.Helper()
	eventually(r.t, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if keys = r.keys; !slices.Equal(r.payloads, want) {
			log, _ := os.ReadFile(r.log)
			return fmt.Errorf("executed %q, want %q\n%s", r.payloads, want, log)
		}
		return nil
	})
	return keys
}

func (r *recorder) awaitLog(text string) {
	r.t.Helper()
	eventually(r.t, func() error {
		if log, _ := os.ReadFile(r.log); !strings.Contains(string(log), text) || strings.Contains(string(log), password) {
			return fmt.Errorf("the log lacks %q, or shows the password:\n%s", text, log)
		}
		return nil
	})
}

func insert(t *testing.T, table string, partition int, payload string) {
	execute(t, fmt.Sprintf("INSERT INTO %s (method, partition, payload) VALUES ('m', %d, %s)", table, partition, payload))
}

// transaction begins a transaction, and returns a function that commits it.
func transaction(t *testing.T, sql string) func() { return transactionIn(t, postgres(t), sql) }

func transactionIn(t *testing.T, db *Postgres, sql string) func() {
	conn, err := db.Connect(t.Context())
	if err == nil {
		err = conn.Exec(t.Context(), "BEGIN; "+sql).Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		defer conn.Close(t.Context())
		if err := conn.Exec(t.Context(), "COMMIT").Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOutboxTables(t *testing.T) {
	postgres(t)
	for name, test := range map[string]func(t *testing.T, table string){
		"a lower ID that is committed later": func(t *testing.T, table string) {
			r := record(t, outbox.Config{Table: table})
			commit := transaction(t, "INSERT INTO "+table+" (method, payload) VALUES ('m', '1')")
			insert(t, table, 0, "'2'")
			r.expect("m2")
			commit()
			r.expect("m2", "m1")
		},
		"a sequence that is reset": func(t *testing.T, table string) {
			r := record(t, outbox.Config{Table: table})
			insert(t, table, 0, "'1'")
			awaitEmpty(t, table)
			execute(t, "TRUNCATE "+table+" RESTART IDENTITY")
			insert(t, table, 0, "'1'")
			if keys := r.expect("m1", "m1"); keys[0] == keys[1] || keys[0] == "" {
				t.Errorf("the rows have the keys %q", keys)
			}
		},
		"Centrifugo's lock": func(t *testing.T, table string) {
			unlock := transaction(t, "SELECT pg_advisory_xact_lock(hashtext('centrifugo_partition_lock_test1'))")
			insert(t, table, 1, "'1'")
			r := record(t, outbox.Config{Table: table, Partitions: 2})
			insert(t, table, 0, "'2'")
			r.expect("m2")
			insert(t, table, 0, "'3'")
			r.expect("m2", "m3")
			unlock()
			r.expect("m2", "m3", "m1")
		},
		"notifications, and the options of pgx": func(t *testing.T, table string) {
			dsn := postgres(t).DSN() + "?pool_max_conns=1&default_query_exec_mode=exec"
			insert(t, table, 2, "'1'")
			r := record(t, outbox.Config{DSN: dsn, Table: strings.ToUpper(table), Partitions: 3, PollInterval: time.Hour, NotificationChannel: "outbox"})
			r.expect("m1")
			insert(t, table, 2, "'2'")
			r.expect("m1", "m2")
		},
		"other column types, and a view": func(t *testing.T, table string) {
			for i, payload := range []string{"json", "text", "bytea"} {
				other := fmt.Sprint(table, i)
				execute(t, fmt.Sprintf(`CREATE TABLE %s (id uuid DEFAULT gen_random_uuid(), method varchar(20), partition smallint, payload %s);
					CREATE VIEW %[1]s_view AS SELECT * FROM %[1]s; INSERT INTO %[1]s (partition, payload) VALUES (0, '"é"')`, other, payload))
				record(t, outbox.Config{Table: other + "_view"}).expect(`"é"`)
				awaitEmpty(t, other)
			}
		},
		"large payloads": func(t *testing.T, table string) {
			for _, size := range []int{3 << 20, 17 << 20, 3 << 20, 3 << 20} {
				insert(t, table, 0, fmt.Sprintf("to_jsonb(repeat('x', %d))", size))
			}
			r := record(t, outbox.Config{Table: table})
			r.expect(slices.Repeat([]string{`m"` + strings.Repeat("x", 19)}, 3)...)
			r.awaitLog("the payload is larger than")
			awaitEmpty(t, table)
		},
		"a partition out of range": func(t *testing.T, table string) {
			insert(t, table, 7, "'1'")
			r := record(t, outbox.Config{Table: table})
			r.awaitLog("partition=7")
			insert(t, table, 0, "'2'")
			r.expect("m2")
		},
		"a table that is created later": func(t *testing.T, table string) {
			r := record(t, outbox.Config{Table: table + "_later"})
			r.awaitLog("does not exist")
			insert(t, table, 0, "'1'")
			execute(t, "ALTER TABLE "+table+" RENAME TO outbox_later")
			r.expect("m1")
		},
		"a read-only server": func(t *testing.T, table string) {
			insert(t, table, 0, "'1'")
			r := record(t, outbox.Config{DSN: postgres(t).DSN() + "?default_transaction_read_only=on", Table: table})
			r.awaitLog("read-only")
			r.expect()
		},
		"an untrusted certificate": func(t *testing.T, table string) {
			record(t, outbox.Config{Table: table, TLS: config.TLS{ServerName: "other"}}).awaitLog("certificate")
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, createOutbox(t)) })
	}
}
