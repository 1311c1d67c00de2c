//go:build integration

package backends

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin"
	"innkeeper/transport/backend/outbox"
)

func awaitQuery(t *testing.T, db *Postgres, sql, want string) {
	t.Helper()
	eventually(t, func() error {
		if got, err := db.Query(t.Context(), sql); err != nil || len(got) == 0 || string(got[0]) != want {
			return fmt.Errorf("%s returns %q and %v, want %s", sql, got, err, want)
		}
		return nil
	})
}

// undeletable keeps row 40 of 100 in the table, until the function that protect returns is called.
func undeletable(reason string, protect func(t *testing.T, table string) (release func())) func(*testing.T, string) {
	return func(t *testing.T, table string) {
		execute(t, "INSERT INTO "+table+" (method, payload) SELECT 'm', to_jsonb(n) FROM generate_series(1, 100) n")
		var want []string
		for n := range 101 {
			want = append(want, fmt.Sprint("m", n+1))
		}
		release, log := protect(t, table), tablestest.New()
		shareLog := func(h *outbox.Host) { h.Log = log }
		r := record(t, outbox.Config{Table: table}, shareLog)
		awaitQuery(t, postgres(t), "SELECT string_agg(id::text, ' ') FROM "+table, "40")
		r.awaitLog(reason)
		r.expect(want[:100]...)
		r.set.Apply(nil)

		other := record(t, outbox.Config{Table: table}, shareLog)
		other.awaitLog(reason)
		insert(t, table, 0, "'101'")
		awaitQuery(t, postgres(t), "SELECT string_agg(id::text, ' ') FROM "+table, "40")
		release()
		awaitEmpty(t, table)
		other.expect("m101")
	}
}

func foreignKey(options string) func(*testing.T, string) func() {
	return func(t *testing.T, table string) func() {
		execute(t, fmt.Sprintf("CREATE TABLE %s_audit (id bigint REFERENCES %[1]s %s); INSERT INTO %[1]s_audit VALUES (40)", table, options))
		return func() { execute(t, "DELETE FROM "+table+"_audit") }
	}
}

// capture makes a recorder keep whole payloads.
func capture(payloads chan<- string) func(*outbox.Host) {
	return func(h *outbox.Host) {
		h.Prepare = func(_, _, _ string, payload []byte) outbox.Command {
			return command(func() { payloads <- string(payload) })
		}
	}
}

func TestOutboxFaults(t *testing.T) {
	postgres(t)
	for name, test := range map[string]func(t *testing.T, table string){
		"a foreign key":          undeletable("foreign key", foreignKey("")),
		"a deferred foreign key": undeletable("foreign key", foreignKey("DEFERRABLE INITIALLY DEFERRED")),
		"a row lock": undeletable("lock timeout", func(t *testing.T, table string) func() {
			return transaction(t, "SELECT FROM "+table+" WHERE id = 40 FOR UPDATE")
		}),
		"a rule that skips a row": undeletable("DELETE skipped it", func(t *testing.T, table string) func() {
			execute(t, "CREATE RULE keep AS ON DELETE TO "+table+" WHERE old.id = 40 DO INSTEAD NOTHING")
			return func() { execute(t, "DROP RULE keep ON "+table) }
		}),
		"payloads arrive unchanged": func(t *testing.T, table string) {
			for _, column := range []string{"jsonb", "json", "bytea"} {
				other, payloads := table+"_"+column, make(chan string, 10)
				execute(t, fmt.Sprintf("CREATE TABLE %s (id serial, method text, partition int, payload %s, at timestamp)", other, column))
				var want []string
				for _, repeats := range []int{0, 1 << 10, 1 << 14, 1<<17 - 1, 1} {
					text := "[" + strings.Repeat(`"é, ",1,`, repeats) + "2]"
					want = append(want, text)
					insert(t, other, 0, "'"+text+"'")
				}
				record(t, outbox.Config{Table: other}, capture(payloads))
				awaitEmpty(t, other)
				for i := range want {
					if got := <-payloads; got != want[i] {
						t.Errorf("%s: row %d has %d bytes, want %d: %.50s", column, i, len(got), len(want[i]), got)
					}
				}
			}
		},
		"two tables with one outbox ID": func(t *testing.T, table string) {
			insert(t, table, 0, "'1'")
			payloads := make(chan string) // The first outbox keeps its lock until the test receives from this.
			record(t, outbox.Config{Table: table, ID: "shared"}, capture(payloads))
			const legacyLock = "SELECT pg_try_advisory_xact_lock(hashtext('centrifugo_partition_lock_shared0'))"
			awaitQuery(t, postgres(t), fmt.Sprintf("SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) "+
				"WHERE relation = '%s'::regclass AND state = 'idle in transaction'", table), "1")
			sameTable, quiet := record(t, outbox.Config{Table: table, ID: "shared"}), createOutbox(t)
			insert(t, quiet, 0, "'2'")
			record(t, outbox.Config{Table: quiet, ID: "shared"}).expect("m2")
			if execute(t, legacyLock)[0] != "f" || execute(t, "SELECT count(*) FROM "+table)[0] != "1" {
				t.Error("the first outbox does not exclude older nodes, or has lost its lock")
			}
			<-payloads
			awaitEmpty(t, table)
			sameTable.expect()
		},
		"a node that freezes while it receives a batch": func(t *testing.T, table string) {
			execute(t, "INSERT INTO "+table+" (method, payload) SELECT 'm', to_jsonb(repeat('x', 100000)) FROM generate_series(1, 30)")
			link := newDatabaseLink(t, postgres(t))
			link.limit.Store(400_000)
			record(t, outbox.Config{Table: table, DSN: link.dsn + "?application_name=frozen"})
			eventually(t, func() error {
				if link.received.Load() < link.limit.Load() {
					return fmt.Errorf("the link has carried %d bytes", link.received.Load())
				}
				return nil
			})
			frozen := time.Now()
			payloads := make(chan string, 30)
			record(t, outbox.Config{Table: table, PollInterval: time.Hour}, capture(payloads))
			awaitQuery(t, postgres(t), "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'frozen'", "0")
			t.Logf("its session ended after %v", time.Since(frozen).Round(100*time.Millisecond))
			awaitEmpty(t, table)
		},
		// A batch usually fits into the socket buffers. If it does not, none of PostgreSQL's timeouts ends the session.
		"an older node to which PostgreSQL cannot send": func(t *testing.T, table string) {
			conn, err := postgres(t).Connect(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Conn().Close()
			conn.Exec(t.Context(), `SET application_name = innkeeper; SELECT pg_advisory_xact_lock(hashtext('centrifugo_partition_lock_older0'));
				SELECT repeat('x', 100000) FROM generate_series(1, 10000)`)
			awaitQuery(t, postgres(t), fmt.Sprint("SELECT wait_event FROM pg_stat_activity WHERE pid = ", conn.PID()), "ClientWrite")
			frozen := time.Now()
			insert(t, table, 0, "'1'")
			record(t, outbox.Config{Table: table, ID: "older"}).expect("m1")
			t.Logf("the row was executed after %v", time.Since(frozen).Round(100*time.Millisecond))
		},
		"large rows after small ones": func(t *testing.T, table string) {
			const rows, size = 100, 500_000
			execute(t, fmt.Sprintf("INSERT INTO %s (method, payload) SELECT 'm', to_jsonb(repeat('x', CASE WHEN n > 3000 THEN %d ELSE 1 END)) "+
				"FROM generate_series(1, %d) n", table, size, 3000+rows))
			link := newDatabaseLink(t, postgres(t))
			link.bandwidth.Store(12_500_000)
			record(t, outbox.Config{Table: table, DSN: link.dsn + "?temp_file_limit=10MB"}) // A plan that sorts all payloads exceeds it.
			awaitEmpty(t, table)
			if t.Logf("%d bytes crossed the link for %d", link.received.Load(), rows*size); link.received.Load() > rows*size*11/10 {
				t.Error("rows were read several times")
			}
		},
		"row security without a policy": func(t *testing.T, table string) {
			schema, _, _ := strings.Cut(table, ".")
			insert(t, table, 0, "'1'")
			execute(t, fmt.Sprintf("CREATE ROLE %s; GRANT USAGE ON SCHEMA %[1]s TO %[1]s; GRANT SELECT, DELETE ON %s TO %[1]s; "+
				"ALTER TABLE %[2]s ENABLE ROW LEVEL SECURITY", schema, table))
			r := record(t, outbox.Config{Table: table, DSN: postgres(t).DSN() + "?role=" + schema})
			r.awaitLog("row security hides all rows")
			execute(t, fmt.Sprintf("CREATE POLICY consume ON %s TO %s USING (true)", table, schema))
			r.expect("m1")
		},
		"a lock on the table": func(t *testing.T, table string) {
			insert(t, table, 0, "'1'")
			r := record(t, outbox.Config{Table: table})
			awaitEmpty(t, table)
			unlock := transaction(t, "LOCK "+table+"; INSERT INTO "+table+" (method, payload) VALUES ('m', '2')")
			r.awaitLog("lock timeout")
			unlock()
			r.expect("m1", "m2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, createOutbox(t))
		})
	}
}

// subscribe attaches a client to channels.
func subscribe(t *testing.T, nodes []*process.Node, channels ...string) (*client.Client, *subscriber) {
	s := &subscriber{numbers: map[string][]int{}}
	c := connectWith(t, nodes, s)
	c.Lock()
	for _, name := range channels {
		c.Attach(name, 0)
	}
	c.Unlock()
	eventually(t, func() error {
		c.Lock()
		defer c.Unlock()
		if s.attached < len(channels) {
			return fmt.Errorf("%d channels are attached", s.attached)
		}
		return nil
	})
	return c, s
}

func limitMessageRate(t *testing.T, n *process.Node, rate int) {
	eventually(t, func() error {
		if status, body := request(t, "PATCH", n.Admin+"/v1/apps/demo/limits", fmt.Sprintf(`{"messageRate":{"hard":%d}}`, rate)); status != http.StatusOK {
			return fmt.Errorf("status %d: %s", status, body)
		}
		return nil
	})
}

// billed waits until the app's statistics have counted some published messages and have stopped changing, and returns their number.
func billed(t *testing.T, n *process.Node, atLeast int) (count int) {
	t.Helper()
	const commitInterval = 5 * time.Second // of the meter
	changed := time.Now()
	eventually(t, func() error {
		var months []struct {
			Inbound struct {
				All struct{ Messages struct{ Count float64 } }
			}
			Entries map[string]float64
		}
		status, body := request(t, "GET", appKey+"@"+n.Client+"/stats?unit=month", "")
		if err := json.Unmarshal([]byte(body), &months); err != nil {
			return fmt.Errorf("status %d: %s", status, body)
		}
		sum := 0
		for _, m := range months {
			sum += int(m.Inbound.All.Messages.Count + m.Entries["messages.inbound.all.messages.count"])
		}
		if sum != count {
			count, changed = sum, time.Now()
		}
		if quiet := time.Since(changed); quiet < commitInterval+time.Second || count < atLeast && quiet < 4*commitInterval {
			return fmt.Errorf("%d messages are billed", count)
		}
		return nil
	})
	return count
}

// awaitOutboxProblem waits until a node's status has a problem of an outbox that contains text, or no such problem if text is empty.
func awaitOutboxProblem(t *testing.T, n *process.Node, text string) (found string) {
	t.Helper()
	eventually(t, func() error {
		var cluster struct{ Health admin.Health }
		if _, err := (client.Endpoint{HTTP: process.Web}).Call(t.Context(), "GET", n.Admin, "/cluster?health=true", &cluster); err != nil {
			return err
		}
		var lines []string
		for _, p := range cluster.Health.Problems {
			if strings.HasPrefix(p.Kind, "outbox_") {
				lines = append(lines, fmt.Sprintf("%s, %s: %s", cluster.Health.Status, p.Summary, p.Detail))
			}
		}
		if i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, text) }); text != "" && i >= 0 {
			found = lines[i]
		} else if text != "" || len(lines) > 0 {
			return fmt.Errorf("the status has %q, want %q", lines, text)
		}
		return nil
	})
	return found
}

// TestOutboxRowsAreBilledOnce runs outboxes with awkward rows side by side on three nodes.
func TestOutboxRowsAreBilledOnce(t *testing.T) {
	const audience = 1500
	broadcasts, referenced, checked := createOutbox(t), createOutbox(t), createOutbox(t)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) }))
	defer hook.Close()
	app := config.App{Rules: []config.Rule{{ID: "moderate", Source: "channel.before_publish", Channels: "refused", Target: config.Target{URL: hook.URL}}}}
	for id, table := range map[string]string{"broadcasts": broadcasts, "referenced": referenced, "checked": checked} {
		app.Outboxes = append(app.Outboxes, config.Outbox{ID: id, DSN: postgres(t).DSN(), Table: table})
	}
	nodes, _ := startApp(t, 3, app)
	want := map[string]int{"referenced": 100, "checked": 50, "large": 1}
	for i := 0; i < audience; i += 100 {
		want["user:"+strconv.Itoa(i+1)] = 1
	}
	c, s := subscribe(t, nodes, slices.Collect(maps.Keys(want))...)
	limitMessageRate(t, nodes[0], 100)

	const publish = "INSERT INTO %s (method, payload) SELECT 'publish', jsonb_build_object('channel', '%s', 'data', n) FROM generate_series(1, %d) n;"
	execute(t, fmt.Sprintf(publish, checked, "refused", 1)+fmt.Sprintf(publish, checked, "checked", 50)+fmt.Sprintf(publish, referenced, "referenced", 100)+
		fmt.Sprintf(`CREATE TABLE %s_audit (id bigint REFERENCES %[1]s); INSERT INTO %[1]s_audit VALUES (40);
		INSERT INTO %s (method, payload) SELECT 'broadcast', jsonb_build_object('channels', jsonb_agg('user:' || n), 'data', 1) FROM generate_series(1, %d) n;
		INSERT INTO %[2]s (method, payload) SELECT 'publish', jsonb_build_object('channel', 'large', 'data', jsonb_agg(1)) FROM generate_series(1, 30000)`,
			referenced, broadcasts, audience))
	t.Log(awaitOutboxProblem(t, nodes[0], `row 1 cannot be executed: channel "refused"`))
	t.Log(awaitOutboxProblem(t, nodes[1], "row 40 was executed, but cannot be deleted"))
	if age := metric(t, nodes[2], `postgres_outbox_oldest_row_age_seconds\{[^}]*checked`); age < 20 {
		t.Errorf("the oldest row is %v seconds old", age)
	}
	execute(t, "DELETE FROM "+checked+" WHERE id = 1; DELETE FROM "+referenced+"_audit")
	for _, table := range []string{broadcasts, referenced, checked} {
		awaitEmpty(t, table)
	}
	if got, want := billed(t, nodes[0], audience+151), audience+151; got != want {
		t.Errorf("%d messages are billed, want %d", got, want)
	}
	awaitOutboxProblem(t, nodes[0], "")
	c.Lock()
	defer c.Unlock()
	for channel, count := range want {
		if got := s.numbers[channel]; len(got) != count || channel != "large" && checkSequence(got, 1, 1) != nil {
			t.Errorf("%s has received %v, want %d messages", channel, got, count)
		}
	}
}
