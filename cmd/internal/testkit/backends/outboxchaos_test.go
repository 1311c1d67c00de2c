//go:build integration

package backends

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
)

var outboxChaos = flag.Bool("outbox-chaos", false, "run TestOutboxChaos and TestOutboxMemory, which take about eight minutes")

const (
	chaosPartitions = 4
	// chaosRate makes a burst of rows last for several rounds, so that a fault finds executed rows that are not deleted yet.
	chaosRate = 400
	// crashLoss is the usage that a failing node may take with it: its counts since its last report (guarantee G8).
	crashLoss = 2 * chaosRate
)

// chaosSchema makes the database accept any bytes as text. Its trigger marks every 25th row as sent instead of deleting it, for 12 seconds.
const chaosSchema = `UPDATE pg_database SET encoding = pg_char_to_encoding('SQL_ASCII') WHERE datname = current_database();
	CREATE TABLE outbox (id bigserial PRIMARY KEY, method text, payload jsonb, partition integer, updates integer DEFAULT 0, sent_at timestamptz);
	CREATE INDEX ON outbox (partition, id);
	CREATE FUNCTION mark_sent() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF OLD.sent_at < now() - interval '12 s' THEN RETURN OLD; END IF;
		UPDATE outbox SET sent_at = coalesce(sent_at, now()), updates = updates + 1 WHERE id = OLD.id;
		RETURN NULL;
	END $$;
	CREATE TRIGGER mark_sent BEFORE DELETE ON outbox FOR EACH ROW WHEN (OLD.id % 25 = 0) EXECUTE FUNCTION mark_sent();
	CREATE TABLE committed (n integer)`

// outboxScenario inserts numbered rows, and records those that are committed in a second table, which survives a failover with them.
type outboxScenario struct {
	t                *testing.T
	primary, standby *Postgres
	link             *databaseLink
	nodes            []*process.Node
	bin              string
	client           *client.Client
	subscriber       *subscriber

	writing           sync.Mutex // guards next; holding it pauses the steady writer
	next              int
	delivered, billed int // at the end of the last phase
}

func (s *outboxScenario) query(db *Postgres, format string, args ...any) (column []string) {
	s.t.Helper()
	rows, err := db.Query(s.t.Context(), fmt.Sprintf(format, args...))
	if err != nil {
		s.t.Fatal(err)
	}
	for _, row := range rows {
		column = append(column, string(row))
	}
	return column
}

func (s *outboxScenario) start(db *Postgres) {
	if err := db.Start(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// startDatabases starts a primary and its asynchronous standby. The outbox has no creation time, which is the harder case.
func (s *outboxScenario) startDatabases() {
	for _, db := range []**Postgres{&s.primary, &s.standby} {
		server, err := Start(s.t.Context(), "postgres")
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(server.Close)
		*db = server.(*Postgres)
	}
	s.query(s.primary, "%s", chaosSchema)
	s.query(s.primary, "ALTER SYSTEM SET primary_conninfo = 'host=127.0.0.1 port=%d user=%s password=%s'", s.primary.ports[0], user, password)
	s.primary.Crash()
	s.standby.Crash()
	err := os.RemoveAll(s.standby.path("data"))
	if err == nil {
		err = exec.Command("cp", "-a", s.primary.path("data"), s.standby.path("data")).Run()
	}
	if err == nil {
		err = os.WriteFile(s.standby.path("data/standby.signal"), nil, 0o666)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.start(s.primary)
	s.start(s.standby)
}

// insert needs s.writing. It returns the ID of the transaction.
func (s *outboxScenario) insert(db *Postgres, rows, padding int) (xid int, err error) {
	first := s.next
	s.next += rows // also after an error, whose outcome is unknown
	result, err := db.Query(s.t.Context(), fmt.Sprintf(`INSERT INTO committed SELECT generate_series(%d, %d);
		INSERT INTO outbox (method, partition, payload) SELECT 'publish', n %% %d,
		jsonb_build_object('channel', 'orders:' || n %% %[3]d, 'data', n, 'padding', repeat('x', %d)) FROM generate_series(%[1]d, %d) n;
		SELECT txid_current()`, first, s.next-1, chaosPartitions, padding))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(result[0]))
}

func (s *outboxScenario) mustInsert(db *Postgres, rows, padding int) (xid int) {
	xid, err := s.insert(db, rows, padding)
	if err != nil {
		s.t.Fatal(err)
	}
	return xid
}

// disturb inserts a row with a Latin-1 byte, and updates the first rows. It keeps them locked for longer than a deletion waits.
func (s *outboxScenario) disturb(rows int) error {
	_, err := s.link.server.Load().Query(s.t.Context(), fmt.Sprintf(`INSERT INTO outbox (method, partition, payload)
		VALUES ('publish', floor(random() * %d), jsonb_build_object('channel', 'orders:0', 'data', convert_from('\xe9', 'SQL_ASCII')));
		UPDATE outbox SET updates = updates + 1 WHERE id IN (SELECT id FROM outbox WHERE sent_at IS NULL ORDER BY id LIMIT %d FOR UPDATE SKIP LOCKED);
		SELECT pg_sleep(0.1)`, chaosPartitions, rows))
	return err
}

// burst inserts many rows, and returns a node that is executing them. The rows that it has not deleted yet have been updated.
func (s *outboxScenario) burst() (busy *process.Node) {
	const published = `messages_total\{direction="in"`
	before := map[*process.Node]float64{}
	for _, n := range s.nodes {
		before[n] = metric(s.t, n, published)
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mustInsert(s.link.server.Load(), 5*chaosRate, 0)
	eventually(s.t, func() error {
		for _, busy = range s.nodes {
			if metric(s.t, busy, published) > before[busy]+chaosRate/2 {
				return nil
			}
		}
		return fmt.Errorf("no node executes the rows")
	})
	if err := s.disturb(5 * chaosRate); err != nil {
		s.t.Fatal(err)
	}
	return busy
}

// awaitStall requires the status to name a stall within a minute.
func (s *outboxScenario) awaitStall(text string) {
	began := time.Now()
	found := awaitOutboxProblem(s.t, s.nodes[0], text)
	if s.t.Logf("  after %v: %s", time.Since(began).Round(time.Second), found); time.Since(began) > time.Minute {
		s.t.Error("the status was late")
	}
}

// awaitDeleted waits until the rows that exist now are gone.
func (s *outboxScenario) awaitDeleted() { s.awaitNone("true") }

// awaitExecuted also accepts rows that are marked as sent.
func (s *outboxScenario) awaitExecuted() { s.awaitNone("sent_at IS NULL") }

func (s *outboxScenario) awaitNone(condition string) {
	db := s.link.server.Load()
	awaitQuery(s.t, db, "SELECT count(*) FROM outbox WHERE "+condition+" AND id <= "+s.query(db, "SELECT coalesce(max(id), 0) FROM outbox")[0], "0")
}

func (s *outboxScenario) awaitNodes() {
	eventually(s.t, func() error {
		for _, n := range s.nodes {
			if !n.IsReady() || metric(s.t, n, "partitions_uncopied") > 0 {
				return fmt.Errorf("%s is not ready, or lacks replicas", n.Name)
			}
		}
		return nil
	})
}

// checkSurvivors reports a row that is repeated or out of order, or else a committed row that is missing. Rows that a failover has lost
// may have been delivered.
func checkSurvivors(got, committed []int) (violation, missing error) {
	for i := 1; i < len(got); i++ {
		if got[i] <= got[i-1] {
			return fmt.Errorf("row %d was delivered after row %d", got[i], got[i-1]), nil
		}
	}
	for _, n := range committed {
		if _, found := slices.BinarySearch(got, n); !found {
			return nil, fmt.Errorf("row %d was not delivered", n)
		}
	}
	return nil, nil
}

func TestOutboxChaosCheckFindsPlantedFaults(t *testing.T) {
	for _, got := range [][]int{{1, 9}, {1, 5, 5, 9}, {1, 9, 5}} {
		if violation, missing := checkSurvivors(got, []int{1, 5, 9}); violation == nil && missing == nil {
			t.Errorf("%v was accepted", got)
		}
	}
}

// phase runs a fault, and then checks all deliveries so far and the usage of the phase.
func (s *outboxScenario) phase(name string, unbilled int, fault func()) {
	s.t.Log(name)
	fault()
	s.awaitNodes()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.awaitDeleted()
	committed := map[int][]int{}
	for _, text := range s.query(s.link.server.Load(), "SELECT n FROM committed") {
		n, _ := strconv.Atoi(text)
		committed[n%chaosPartitions] = append(committed[n%chaosPartitions], n)
	}
	delivered := 0
	eventually(s.t, func() error {
		s.client.Lock()
		defer s.client.Unlock()
		delivered = 0
		for p := range chaosPartitions {
			got := s.subscriber.numbers[fmt.Sprint("orders:", p)]
			if violation, missing := checkSurvivors(got, committed[p]); violation != nil {
				s.t.Fatalf("partition %d: %v", p, violation)
			} else if missing != nil {
				return missing
			}
			delivered += len(got)
		}
		return nil
	})
	rows := delivered - s.delivered
	charged := billed(s.t, s.nodes[0], s.billed+rows-unbilled) - s.billed
	if s.t.Logf("  %d rows delivered, %d billed", rows, charged); charged > rows || charged < rows-unbilled {
		s.t.Errorf("%s: each row must be billed once", name)
	}
	s.delivered, s.billed = delivered, s.billed+charged
	awaitOutboxProblem(s.t, s.nodes[0], "")
}

// promote fails over to a standby that has some rows but not their deletion, and lacks a later transaction. The first rows on the standby
// get the IDs and the transaction ID of that one.
func (s *outboxScenario) promote() {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.awaitDeleted()
	unlock := transactionIn(s.t, s.primary, fmt.Sprintf(
		"SELECT pg_advisory_xact_lock(hashtext('centrifugo_partition_lock_orders' || p)) FROM generate_series(0, %d) p", chaosPartitions-1))
	s.mustInsert(s.primary, 100, 0)
	awaitQuery(s.t, s.standby, "SELECT count(*) FROM outbox", "100")
	s.query(s.standby, "ALTER SYSTEM SET primary_conninfo = ''")
	s.query(s.standby, "SELECT pg_reload_conf()")
	awaitQuery(s.t, s.primary, "SELECT count(*) FROM pg_stat_replication", "0")
	for range 10 { // The standby needs room to reach the same transaction ID.
		s.query(s.primary, "SELECT txid_current()")
	}
	lost := s.mustInsert(s.primary, 100, 0)
	unlock()
	s.awaitDeleted()
	s.primary.Crash()

	s.query(s.standby, "SELECT pg_promote()")
	s.query(s.standby, "SELECT setval('outbox_id_seq', max(id)) FROM outbox")
	for xid := 0; xid < lost-1; {
		xid, _ = strconv.Atoi(s.query(s.standby, "SELECT txid_current()")[0])
	}
	s.t.Logf("  transaction %d was lost, and transaction %d reuses its row IDs", lost, s.mustInsert(s.standby, 100, 0))
	s.link.server.Store(s.standby)
}

// TestOutboxChaos inserts, updates and soft-deletes rows, some of them unreadable, while nodes and the database fail. Every valid row that
// survives in the database must be delivered in order and billed once, and the status must name each stall within a minute.
func TestOutboxChaos(t *testing.T) {
	if !*outboxChaos {
		t.Skip("needs -outbox-chaos")
	}
	s := &outboxScenario{t: t}
	s.startDatabases()
	s.link = newDatabaseLink(t, s.primary)
	s.nodes, s.bin = startApp(t, 3, config.App{Outboxes: []config.Outbox{{ID: "orders", DSN: s.link.dsn, Table: "outbox", Partitions: chaosPartitions}}})
	s.client, s.subscriber = subscribe(t, s.nodes, "orders:0", "orders:1", "orders:2", "orders:3")
	limitMessageRate(t, s.nodes[0], chaosRate)
	s.awaitNodes()
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		for tick := time.Tick(250 * time.Millisecond); t.Context().Err() == nil; <-tick {
			s.writing.Lock()
			s.insert(s.link.server.Load(), 10, 0) // fails while the database is down
			s.disturb(10)
			s.writing.Unlock()
		}
	})

	s.phase("a node is killed", crashLoss, func() {
		busy := s.burst()
		process.Kill(busy)
		s.awaitExecuted()
		if err := busy.Start(s.bin); err != nil {
			t.Fatal(err)
		}
	})
	s.phase("a node is frozen", crashLoss, func() {
		busy, began := s.burst(), time.Now()
		busy.Signal(syscall.SIGSTOP)
		defer busy.Signal(syscall.SIGCONT)
		s.awaitExecuted()
		t.Logf("  the others had deleted its rows after %v", time.Since(began).Round(time.Second))
	})
	s.phase("the database crashes and restarts", 0, func() {
		s.burst()
		s.primary.Crash()
		s.awaitStall("is failing")
		s.start(s.primary)
	})
	s.phase("a standby is promoted", 0, s.promote)
	s.phase("the link is slow", 0, func() {
		s.link.bandwidth.Store(10_000)
		defer s.link.bandwidth.Store(0)
		s.writing.Lock()
		s.mustInsert(s.standby, 100, 50_000)
		s.writing.Unlock()
		s.awaitStall("is stalled")
	})
	s.phase("the link carries nothing", 0, func() {
		s.burst()
		s.link.limit.Store(1)
		defer s.link.limit.Store(0)
		s.awaitStall("is failing")
	})
	s.phase("another session keeps a lock", 0, func() {
		defer transactionIn(t, s.standby, "SELECT pg_advisory_xact_lock(hashtext('centrifugo_partition_lock_orders2'))")()
		s.awaitStall("keeps the lock of partition 2")
	})
}

func TestOutboxMemory(t *testing.T) {
	const limit = 256 << 20
	if !*outboxChaos {
		t.Skip("needs -outbox-chaos")
	}
	table := createOutbox(t)
	t.Setenv("GOMEMLIMIT", strconv.Itoa(limit/10*9)) // as in a container of that size
	nodes, _ := startApp(t, 1, config.App{Outboxes: []config.Outbox{{ID: "orders", DSN: postgres(t).DSN(), Table: table, Partitions: 16}}})
	execute(t, "INSERT INTO "+table+" (method, partition, payload) "+
		"SELECT 'publish', n, jsonb_build_object('channel', 'a', 'data', repeat('x', 15000000)) FROM generate_series(0, 15) n")
	var peak int64
	eventually(t, func() error {
		used, _ := nodes[0].Process().Memory()
		peak = max(peak, used)
		if status, body := request(t, "POST", appKey+"@"+nodes[0].Client+"/channels/b/messages", `{"data":"1"}`); status != 201 {
			t.Fatalf("a publish has the status %d: %s", status, body)
		}
		if count := execute(t, "SELECT count(*) FROM "+table)[0]; count != "0" {
			return fmt.Errorf("%s rows are left", count)
		}
		return nil
	})
	if t.Logf("the node used up to %d MiB", peak>>20); peak > limit {
		t.Error("the node has exceeded its memory")
	}
}
