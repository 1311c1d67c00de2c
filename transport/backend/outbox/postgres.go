package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/egress"
)

const (
	// A partition has two advisory locks. The first is exclusive and belongs to the table. The second is the one that Centrifugo
	// takes exclusively. It is shared here, because its key does not include the table.
	lockPrefix           = "innkeeper_outbox_"
	centrifugoLockPrefix = "centrifugo_partition_lock_"

	// evictAfter is how long PostgreSQL may wait for the holder of a lock before another node terminates its session. idleTimeout is not
	// enough, because it does not apply while PostgreSQL is blocked in sending a result.
	evictAfter = roundTime + commandTime + time.Second
	// idleTimeout is when PostgreSQL itself ends the session of a frozen node.
	idleTimeout = evictAfter + 2*time.Second
	// tableLockTimeout turns a lock on the whole table into an error that can be reported.
	tableLockTimeout = 5 * time.Second
	// inspectInterval is how long a session may take to notice that the table was altered.
	inspectInterval = 30 * time.Second

	// rawEncoding is that of a database which accepts any bytes as text. PostgreSQL would fail a whole query for one invalid byte if the
	// session asked for UTF-8, so the session takes the bytes as they are.
	rawEncoding = "SQL_ASCII"
)

// database is a store in PostgreSQL. It uses no session state for rounds, so it works through PgBouncer's transaction pooling.
type database struct {
	connector
	end  context.CancelFunc
	idle chan *session // the pool; nil stands for a connection that is not open
}

type session struct {
	*pgconn.PgConn
	layout
	watch     *egress.Watch
	inspected time.Time
	server    string // identifies the database cluster, also after a failover
	encoding  string // of the client
}

// openDatabase returns a database that stays usable for stopGrace after ctx has ended.
func openDatabase(ctx context.Context, cfg Config, dial func(context.Context, string) (net.Conn, error)) *database {
	life, end := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, end) })
	d := &database{connector{life, cfg, dial}, end, make(chan *session, poolSize(cfg))}
	for range cap(d.idle) {
		d.idle <- nil
	}
	return d
}

func (d *database) close() {
	defer d.end()
	for range cap(d.idle) {
		if s := <-d.idle; s != nil {
			disconnect(s.PgConn)
		}
	}
}

func (d *database) acquire(ctx context.Context) (s *session, err error) {
	select {
	case s = <-d.idle:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s != nil && s.watch.Moved() {
		disconnect(s.PgConn)
		s = nil
	}
	if s != nil && time.Since(s.inspected) < inspectInterval {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if s == nil {
		s, err = d.open(ctx)
	}
	if err == nil {
		if err = s.inspect(ctx, d.cfg.Table); err == nil {
			return s, nil
		}
		disconnect(s.PgConn)
	}
	d.idle <- nil
	return nil, err
}

// release returns a session to the pool, unless it is broken or still in a transaction.
func (d *database) release(s *session) {
	if s.IsClosed() || s.TxStatus() != 'I' {
		disconnect(s.PgConn)
		s = nil
	}
	d.idle <- s
}

func (d *database) open(ctx context.Context) (*session, error) {
	if err := CheckTable(d.cfg.Table); err != nil {
		return nil, err
	}
	watch := new(egress.Watch)
	conn, err := d.connect(ctx, d.cfg.DSN, watch, nil)
	if err != nil {
		return nil, err
	}
	s := &session{PgConn: conn, watch: watch, encoding: "UTF8"}
	s.server, _ = s.value(ctx, "SELECT system_identifier FROM pg_control_system()") // Some services restrict the function.
	if conn.ParameterStatus("server_encoding") == rawEncoding {
		s.encoding = rawEncoding
		_, err = s.value(ctx, "SET client_encoding = "+rawEncoding)
	}
	if err == nil { // Rows that cannot be deleted, as on a standby, must not be executed.
		_, err = s.value(ctx, "DELETE FROM "+d.cfg.Table+" WHERE false")
	}
	if err != nil {
		disconnect(conn)
		return nil, err
	}
	return s, nil
}

const hiddenByRowSecurity = `SELECT row_security_active($1::regclass::oid) AND NOT EXISTS (
	SELECT FROM pg_policy, unnest(polroles) AS grantee WHERE polrelid = $1::regclass AND polpermissive AND polcmd IN ('r', '*')
	AND CASE WHEN grantee = 0 THEN true ELSE pg_has_role(grantee, 'USAGE') END)`

const optionalColumns = "SELECT string_agg(attnum::text, ' ') FROM pg_attribute WHERE attrelid = $1::regclass AND NOT attnotnull AND NOT atthasdef"

// inspect adapts the session's statements to the columns of the table.
func (s *session) inspect(ctx context.Context, table string) (err error) {
	var found schema
	found.columns, err = s.columns(ctx, "SELECT *, tableoid, xmin FROM "+table)
	switch sqlState(err) {
	case undefinedColumn: // A view has no system columns.
		found.isView = true
		found.columns, err = s.columns(ctx, "SELECT * FROM "+table)
	case insufficientPrivilege: // The role may have privileges on single columns.
		found.columns, err = s.columns(ctx, "SELECT id, method, payload, tableoid, xmin FROM "+table)
	}
	if err == nil && !found.isView {
		var numbers string
		numbers, err = s.value(ctx, optionalColumns, table)
		found.optional = strings.Fields(numbers)
	}
	if err != nil {
		return err
	}
	hidden, err := s.value(ctx, hiddenByRowSecurity, table)
	if hidden == "t" {
		return errors.New("row security hides all rows of the table; create a policy that lets the role select and delete them")
	}
	s.layout, s.inspected = newLayout(table, found, s.encoding), time.Now()
	return err
}

func (s *session) columns(ctx context.Context, query string) ([]pgconn.FieldDescription, error) {
	result := s.ExecParams(ctx, query+" LIMIT 0", nil, nil, nil, nil)
	columns := slices.Clone(result.FieldDescriptions())
	_, err := result.Close()
	return columns, err
}

// SQLSTATE codes, and classes of them.
const (
	undefinedColumn       = "42703"
	insufficientPrivilege = "42501"
	accessRuleClass       = "42"
	transactionStateClass = "25"
)

// sqlState returns the code of an error from PostgreSQL, and "" for all others.
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

func params(values ...any) (texts [][]byte) {
	for _, v := range values {
		texts = append(texts, fmt.Append(nil, v))
	}
	return texts
}

// value returns the first column of a query's first row, or "".
func (s *session) value(ctx context.Context, sql string, values ...any) (string, error) {
	r := s.ExecParams(ctx, sql, params(values...), nil, nil, nil).Read()
	if r.Err != nil || len(r.Rows) == 0 || len(r.Rows[0]) == 0 {
		return "", r.Err
	}
	return string(r.Rows[0][0]), nil
}

// firstRow runs a statement in its own transaction. It returns nil if there is no row.
func (d *database) firstRow(ctx context.Context, sql string, values ...any) ([][]byte, error) {
	s, err := d.acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer d.release(s)
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var statements pgconn.Batch
	statements.ExecParams("SELECT set_config('lock_timeout', $1, true)", params(tableLockTimeout.Milliseconds()), nil, nil, nil)
	statements.ExecParams(sql, params(values...), nil, nil, nil)
	results, err := s.ExecBatch(ctx, &statements).ReadAll()
	if err != nil || len(results) != 2 || len(results[1].Rows) == 0 {
		return nil, err
	}
	return results[1].Rows[0], nil
}

// The keys of a partition's locks. Their parameters are lockParams.
const (
	tableLockKey      = "hashtext($1::text || $2::regclass::oid)"
	centrifugoLockKey = "hashtext($4)"
)

func (d *database) lockParams(partition int, more ...any) []any {
	return append([]any{lockPrefix + d.cfg.ID + " ", d.cfg.Table, partition, centrifugoLockPrefix + d.cfg.ID + strconv.Itoa(partition)}, more...)
}

const tryLock = `SELECT CASE WHEN pg_try_advisory_xact_lock(` + tableLockKey + `, $3) THEN pg_try_advisory_xact_lock_shared(` + centrifugoLockKey + `) END,
	extract(epoch FROM pg_postmaster_start_time()),
	set_config('idle_in_transaction_session_timeout', $5, true), set_config('statement_timeout', $6, true), set_config('lock_timeout', $7, true)`

// lock never waits, because a waiting node would hold a connection. The rows are read by a later statement, whose snapshot includes what
// the previous holder has deleted.
func (d *database) lock(ctx context.Context, partition int) (transaction, error) {
	s, err := d.acquire(ctx)
	if err != nil {
		return nil, err
	}
	t := &lockedPartition{db: d, session: s, number: partition}
	ctx, cancel := t.beginStatement(ctx)
	defer cancel()
	var statements pgconn.Batch
	statements.ExecParams("BEGIN ISOLATION LEVEL READ COMMITTED", nil, nil, nil, nil)
	values := d.lockParams(partition, idleTimeout.Milliseconds(), queryTimeout.Milliseconds(), tableLockTimeout.Milliseconds())
	statements.ExecParams(tryLock, params(values...), nil, nil, nil)
	switch results, err := s.ExecBatch(ctx, &statements).ReadAll(); {
	case err != nil:
		t.abort()
		return nil, err
	case len(results) == 2 && len(results[1].Rows) == 1 && len(results[1].Rows[0]) > 1 && string(results[1].Rows[0][0]) == "t":
		t.serverStart = string(results[1].Rows[0][1])
		return t, nil
	}
	return nil, t.commit()
}

var (
	waitsForClient = fmt.Sprintf("wait_event_type = 'Client' AND state_change < clock_timestamp() - interval '%d ms'", evictAfter.Milliseconds())

	// The times of another role's session are NULL. objsubid is 2 for the table's lock, which only Innkeeper takes.
	findHolder = fmt.Sprintf(`SELECT pid, application_name, (objsubid = 2 OR application_name = '%s') AND %s,
		coalesce(xact_start, state_change, '-infinity') < clock_timestamp() - interval '%d ms'
		FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE locktype = 'advisory' AND granted AND mode = 'ExclusiveLock' AND database = datid AND datname = current_database()
		AND (objsubid = 2 AND classid = %s::oid AND objid = $3 OR objsubid = 1 AND objid = %s::oid)`,
		applicationName, waitsForClient, idleTimeout.Milliseconds(), tableLockKey, centrifugoLockKey)
)

func (d *database) evict(ctx context.Context, partition int) (holder string, err error) {
	found, err := d.firstRow(ctx, findHolder, d.lockParams(partition)...)
	if found == nil {
		return "", err
	}
	pid, application, frozen, overdue := string(found[0]), found[1], string(found[2]) == "t", string(found[3]) == "t"
	if frozen {
		_, err = d.firstRow(ctx, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1 AND "+waitsForClient, pid)
	}
	if overdue {
		holder = fmt.Sprintf("the PostgreSQL session with pid %s and application_name %q", pid, application)
	}
	return holder, err
}

func (d *database) bounds(ctx context.Context) (bounds, error) {
	found, err := d.firstRow(ctx, fmt.Sprintf(
		"SELECT id, (SELECT id FROM %s WHERE id IS NOT NULL ORDER BY id DESC LIMIT 1), partition "+
			"FROM (SELECT id, partition FROM %[1]s WHERE id IS NOT NULL ORDER BY id LIMIT 1) oldest", d.cfg.Table))
	if found == nil {
		return bounds{}, err
	}
	return bounds{first: string(found[0]), last: string(found[1]), partition: cmp.Or(string(found[2]), "NULL")}, nil
}

func (d *database) listen(ctx context.Context, notified func(payload string)) error {
	watch := new(egress.Watch)
	conn, err := d.connect(ctx, d.cfg.NotificationDSN, watch, func(_ *pgconn.PgConn, n *pgconn.Notification) { notified(n.Payload) })
	if err != nil {
		return err
	}
	defer disconnect(conn)
	err = conn.Exec(ctx, "LISTEN "+quoteIdentifier(d.cfg.NotificationChannel)).Close()
	if err == nil {
		notified("")
	}
	for err == nil && ctx.Err() == nil && !watch.Moved() {
		waiting, cancel := context.WithTimeout(ctx, watchInterval)
		if err = conn.WaitForNotification(waiting); pgconn.Timeout(err) && !conn.IsClosed() {
			err = nil
		}
		cancel()
	}
	return cmp.Or(ctx.Err(), err)
}
