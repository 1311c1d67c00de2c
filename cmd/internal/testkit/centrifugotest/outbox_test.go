package centrifugotest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/backends"
	"innkeeper/cmd/internal/testkit/process"
)

// outboxConfig takes the port, the engine, the DSN, the table, the number of partitions and the batch size.
const outboxConfig = `{
  "http_server": {"address": "127.0.0.1", "port": %d}, "engine": %s, "usage_stats": {"disabled": true}, "log": {"level": "warn"},
  "http_api": {"key": "api-key"}, "client": {"token": {"hmac_secret_key": "token-secret"}, "ping_interval": "3600s"},
  "channel": {"namespaces": [{"name": "history", "history_size": 20, "history_ttl": "600s", "force_recovery": true}]},
  "consumers": [{"enabled": true, "name": %[4]q, "type": "postgresql", "postgresql": {"dsn": %[3]q, "outbox_table_name": %[4]q,
    "num_partitions": %[5]d, "partition_select_limit": %[6]d, "partition_notification_channel": %[4]q}}]
}`

var outboxRowCount = flag.Int("rows", 50_000, "rows in each iteration of BenchmarkOutbox")

type database struct {
	testing.TB
	*backends.Postgres
}

func startDatabase(t testing.TB) database {
	if *centrifugoBinary == "" {
		t.Skip("needs the real Centrifugo and PostgreSQL; run scripts/centrifugo")
	}
	s, err := backends.Start(context.Background(), "postgres")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return database{t, s.(*backends.Postgres)}
}

func (d database) run(format string, args ...any) [][]byte {
	d.Helper()
	column, err := d.Query(d.Context(), fmt.Sprintf(format, args...))
	if err != nil {
		d.Fatal(err)
	}
	return column
}

func (d database) create(table string) {
	d.run(`CREATE TABLE %s (id bigserial PRIMARY KEY, method text NOT NULL, payload jsonb NOT NULL, partition integer NOT NULL DEFAULT 0);
		CREATE INDEX ON %[1]s (partition, id)`, table)
}

// serve runs a server process with a configuration file. CONFIG in line stands for the file.
func serve(t testing.TB, config string, line ...string) *process.Process {
	dir := t.TempDir()
	line[slices.Index(line, "CONFIG")] = filepath.Join(dir, "config.json")
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	p := must(process.Start(filepath.Join(dir, "log"), line...))
	t.Cleanup(p.Stop)
	return p
}

func awaitAPI(t testing.TB, p *process.Process, port int) {
	await(t, func() error {
		if err := p.Alive(); err != nil {
			t.Fatal(err)
		}
		if answer := callAPI(address(port), "publish", `{"channel":"ready","data":1}`); answer != `{"result":{}}` {
			return errors.New(answer)
		}
		return nil
	})
}

// outboxRows are groups of method and payload. A group is inserted in one transaction. A final "wait" names a push that it causes.
var outboxRows = [][]string{
	{
		"publish", `{"channel":"history:a","data":{"text":"é <1>","n":1.50},"tags":{"k":"v"}}`,
		"publish", `{"channel":"history:a","b64data":"Mg=="}`,
		"publish", `{"channel":"history:a","data":3,"skip_history":true}`,
		"publish", `{"channel":"history:a","data":4,"idempotency_key":"k"}`,
		"publish", `{"channel":"history:a","data":5,"idempotency_key":"k"}`,
		"publish", `{"channel":"history:a","data":6,"version":2}`,
		"publish", `{"channel":"history:a","data":7,"version":1}`,
		"", `{"method":"publish","payload":{"channel":"history:a","data":8}}`,
		"", `{"method":"publish","payload":"{\"channel\":\"history:a\",\"data\":9}"}`,
		"broadcast", `{"channels":["history:a","unknown:a","history:other"],"data":10}`,
		"publish", `{"channel":"unknown:a","data":11}`, "publish", `{"channel":"history:a"}`, "publish", `{"channel":1}`, "publish", `[]`,
		"PUBLISH", `{"channel":"history:a","data":12}`, "presence", `{"channel":"history:a"}`, "", `{}`, "", `7`, "broadcast", `{"data":13}`,
		"batch", `{"commands":[{"publish":{"channel":"history:a","data":14}}]}`,
		"history_remove", `{"channel":"history:other"}`, "history_remove", `{"channel":"plain"}`,
	},
	{"subscribe", `{"user":"ann","channel":"plain","data":{"hello":1}}`, "publish", `{"channel":"plain","data":15}`, "wait", `"data":15`},
	{"unsubscribe", `{"user":"ann","channel":"plain"}`, "publish", `{"channel":"plain","data":16}`, "wait", `"unsubscribe"`},
	{"refresh", `{"user":"ann","expire_at":4000000000}`, "disconnect", `{"user":"bob"}`},
}

// observeOutbox inserts outboxRows, and returns what a client receives and what the history has afterwards.
func observeOutbox(t *testing.T, db database, table, node string) (lines []string) {
	c := dial(t, node)
	c.call(connectCommand(`{"sub":"ann","channels":["history:a"]}`))
	insert := func(rows ...string) {
		var values []string
		for row := range slices.Chunk(rows, 2) {
			values = append(values, fmt.Sprintf("('%s', '%s')", row[0], row[1]))
		}
		db.run("INSERT INTO %s (method, payload) VALUES %s; NOTIFY %[1]s, '0'", table, strings.Join(values, ", "))
	}
	for i, group := range outboxRows {
		if n := len(group); group[n-2] == "wait" { // Pushes of different channels have no defined order.
			insert(group[:n-2]...)
			c.awaitPush(group[n-1])
			group = nil
		}
		end := fmt.Sprintf(`"end %d"`, i)
		if insert(append(slices.Clip(group), "publish", `{"channel":"history:a","skip_history":true,"data":`+end+`}`)...); !c.awaitPush(end) {
			t.Fatalf("group %d: %s after %q", i, c.closed, c.pushes)
		}
	}
	insert("disconnect", `{"user":"ann","disconnect":{"code":4001,"reason":"bye"}}`)
	closed := c.awaitClose()
	await(t, func() error {
		if count := string(db.run("SELECT count(*) FROM %s", table)[0]); count != "0" {
			return fmt.Errorf("%s rows are left", count)
		}
		return nil
	})
	lines = append(c.pushes, closed, callAPI(node, "history", `{"channel":"history:a","limit":-1}`), callAPI(node, "history", `{"channel":"history:other","limit":-1}`))
	for i, line := range lines {
		lines[i] = canonical(epochField.ReplaceAllString(line, `"epoch":"*"`))
	}
	return lines
}

func TestSameAnswersToOutboxRows(t *testing.T) {
	db, port := startDatabase(t), must(process.FreePorts(1))[0]
	config := func(table string) string {
		db.create(table)
		return fmt.Sprintf(outboxConfig, port, "{}", db.DSN(), table, 1, 5)
	}
	awaitAPI(t, serve(t, config("theirs"), *centrifugoBinary, "--config", "CONFIG"), port)
	want := observeOutbox(t, db, "theirs", address(port))
	got := observeOutbox(t, db, "ours", startCluster(t, 3, config("ours"))[0].ClientAddr())
	if t.Log(strings.Join(want, "\n")); !slices.Equal(got, want) || len(want) < 19 {
		t.Errorf("Innkeeper delivers instead:\n%s", strings.Join(got, "\n"))
	}
}

// BenchmarkOutbox measures how fast each server drains a table of publications, with its default batch size. One node is compared with
// the memory engine, and three nodes with Redis if redis-server is installed.
func BenchmarkOutbox(b *testing.B) {
	db, tables := startDatabase(b), 0
	for _, c := range []struct{ nodes, partitions int }{{1, 1}, {1, 8}, {3, 1}, {3, 8}} {
		for _, server := range []string{"centrifugo", "innkeeper"} {
			b.Run(fmt.Sprintf("nodes=%d/partitions=%d/%s", c.nodes, c.partitions, server), func(b *testing.B) {
				rows := *outboxRowCount
				tables++
				db, table := database{b, db.Postgres}, fmt.Sprint("outbox", tables)
				db.create(table)
				startServers(b, server, c.nodes, func(port int, engine string) string {
					return fmt.Sprintf(outboxConfig, port, engine, db.DSN(), table, c.partitions, 0)
				})
				conn := must(db.Connect(b.Context()))
				defer conn.Close(context.Background())
				for b.Loop() {
					b.StopTimer()
					db.run(`INSERT INTO %s (method, partition, payload) SELECT 'publish', n %% %d,
						jsonb_build_object('channel', 'history:' || n %% 64, 'data', jsonb_build_object('n', n, 'text', repeat('x', 100)))
						FROM generate_series(1, %d) n; ANALYZE %[1]s; SELECT pg_notify('%[1]s', p::text) FROM generate_series(0, %[2]d - 1) p`, table, c.partitions, rows)
					b.StartTimer()
					for len(conn.ExecParams(b.Context(), "SELECT id FROM "+table+" ORDER BY id DESC LIMIT 1", nil, nil, nil, nil).Read().Rows) > 0 {
						time.Sleep(10 * time.Millisecond)
					}
				}
				b.ReportMetric(float64(b.N*rows)/b.Elapsed().Seconds(), "rows/s")
			})
		}
	}
}

func startServers(b *testing.B, server string, nodes int, config func(port int, engine string) string) {
	ports, engine := must(process.FreePorts(2*nodes+1)), "{}"
	if server == "centrifugo" && nodes > 1 {
		redis, err := exec.LookPath("redis-server")
		if err != nil {
			b.Skip(err)
		}
		b.Cleanup(must(process.Start(filepath.Join(b.TempDir(), "log"), redis, "--bind", "127.0.0.1", "--port", fmt.Sprint(ports[2*nodes]), "--save", "")).Stop)
		await(b, func() error {
			conn, err := net.Dial("tcp", address(ports[2*nodes]))
			if err == nil {
				conn.Close()
			}
			return err
		})
		engine = fmt.Sprintf(`{"type": "redis", "redis": {"address": %q}}`, address(ports[2*nodes]))
	}
	var gossip []string
	for _, port := range ports[nodes : 2*nodes] {
		gossip = append(gossip, address(port))
	}
	var processes []*process.Process
	for i := range nodes {
		line := []string{*centrifugoBinary, "--config", "CONFIG"}
		if server == "innkeeper" {
			line = []string{*innkeeperBinary, "serve", "--centrifugo-config", "CONFIG", "--node.data_dir", b.TempDir(), "--node.drain_spread", "0s",
				"--node.admin_listen", address(0), "--node.cluster_listen", address(0), "--node.gossip_listen", gossip[i],
				"--node.join", strings.Join(gossip, ","), "--node.bootstrap_expect", fmt.Sprint(nodes)}
		}
		processes = append(processes, serve(b, config(ports[i], engine), line...))
	}
	for i, p := range processes {
		awaitAPI(b, p, ports[i])
	}
}
