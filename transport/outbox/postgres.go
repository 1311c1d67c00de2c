package outbox

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// lockPrefix is Centrifugo's, so that both servers can share a table during a migration.
	lockPrefix = "centrifugo_partition_lock_"
	// maxPayloadSize is that of a request to the server API. A round keeps no further rows once it has batchBytes.
	maxPayloadSize = 16 << 20
	batchBytes     = 4 << 20
)

// database is a store in PostgreSQL. It uses no session state for rounds, so it works through PgBouncer's transaction pooling.
type database struct {
	connector
	end  context.CancelFunc
	idle chan *session // the pool; nil stands for a connection that is not open
}

type session struct {
	*pgconn.PgConn
	selectRows string
	server     string // identifies the database cluster, also after a failover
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
	if s != nil {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if s, err = d.open(ctx); err != nil {
		d.idle <- nil
	}
	return s, err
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
	conn, err := d.connect(ctx, d.cfg.DSN, nil)
	if err != nil {
		return nil, err
	}
	s := &session{PgConn: conn}
	s.server, _ = s.value(ctx, "SELECT system_identifier FROM pg_control_system()") // Some services restrict the function.
	// The ID alone does not identify a row, because its sequence can be reset. xmin is the transaction that wrote the row.
	version := "tableoid, xmin"
	_, err = s.value(ctx, fmt.Sprintf("SELECT %s FROM %s LIMIT 0", version, d.cfg.Table))
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42703" { // A view has no system columns.
		version, err = "NULL AS tableoid, NULL AS xmin", nil
	}
	if err == nil { // Rows that cannot be deleted, as on a standby, must not be executed.
		_, err = s.value(ctx, "DELETE FROM "+d.cfg.Table+" WHERE false")
	}
	if err != nil {
		disconnect(conn)
		return nil, err
	}
	// The subquery keeps a plan with a sort from converting the payloads of all rows. left is slow, and small values cannot be oversized.
	s.selectRows = fmt.Sprintf("SELECT id, tableoid, xmin, method, CASE WHEN pg_column_size(payload) < 500 THEN payload::text ELSE left(payload::text, %d) END "+
		"FROM (SELECT id, %s, method, payload FROM %s WHERE partition = $1 ORDER BY id LIMIT $2) r ORDER BY id", maxPayloadSize+1, version, d.cfg.Table)
	return s, nil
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
	if r.Err != nil || len(r.Rows) == 0 {
		return "", r.Err
	}
	return string(r.Rows[0][0]), nil
}

func (d *database) lock(ctx context.Context, partition, limit int) (*batch, error) {
	s, err := d.acquire(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	b := &batch{commit: func(rows []row) error {
		defer d.release(s)
		return d.commit(s, rows)
	}}
	// The rows are read by a later statement, whose snapshot includes what the previous holder of the lock has deleted.
	locked, err := s.tryLock(ctx, lockPrefix+d.cfg.ID+strconv.Itoa(partition))
	if locked {
		err = s.read(ctx, b, partition, limit)
	}
	switch {
	case err != nil:
		d.release(s)
		return nil, err
	case len(b.rows) == 0:
		return nil, b.commit(nil)
	}
	return b, nil
}

// tryLock begins a transaction. It never waits for the lock: the holder also sees the rows that this node was notified of.
func (s *session) tryLock(ctx context.Context, key string) (bool, error) {
	var statements pgconn.Batch
	statements.ExecParams("BEGIN ISOLATION LEVEL READ COMMITTED", nil, nil, nil, nil)
	statements.ExecParams("SELECT pg_try_advisory_xact_lock(hashtext($1)), set_config('idle_in_transaction_session_timeout', $2, true), "+
		"set_config('bytea_output', 'hex', true)", params(key, idleTimeout.Milliseconds()), nil, nil, nil)
	results, err := s.ExecBatch(ctx, &statements).ReadAll()
	return err == nil && len(results) == 2 && len(results[1].Rows) == 1 && string(results[1].Rows[0][0]) == "t", err
}

func (s *session) read(ctx context.Context, b *batch, partition, limit int) error {
	result, size := s.ExecParams(ctx, s.selectRows, params(partition, limit), nil, nil, nil), 0
	for size < batchBytes && result.NextRow() {
		if b.rows == nil {
			b.rows = make([]row, 0, limit)
		}
		columns := result.Values()
		r := decodeRow(s.server, columns[0], columns[1], columns[2], columns[3], columns[4])
		b.rows, size = append(b.rows, r), size+len(r.method)+len(r.payload)
	}
	b.more = size >= batchBytes || len(b.rows) == limit
	_, err := result.Close()
	return err
}

// decodeRow copies the text of a row. Its payload is of type jsonb, json, text or bytea.
func decodeRow(server string, id, table, version, method, payload []byte) row {
	r := row{id: string(id), method: string(method), oversized: len(payload) > maxPayloadSize}
	if len(version) > 0 {
		text := append(make([]byte, 0, 128), server...)
		for _, part := range [][]byte{table, version, id} {
			text = append(append(text, ' '), part...)
		}
		digest := sha256.Sum256(text)
		r.key = base64.RawURLEncoding.EncodeToString(digest[:12])
	}
	switch digits, isBytea := bytes.CutPrefix(payload, []byte(`\x`)); {
	case r.oversized:
	case isBytea:
		r.payload, _ = hex.AppendDecode(nil, digits) // Text that merely starts like this is no JSON either.
	default:
		r.payload = bytes.Clone(payload)
	}
	return r
}

var escapeElement = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func (d *database) commit(s *session, rows []row) error {
	ctx, cancel := context.WithTimeout(d.life, queryTimeout)
	defer cancel()
	var statements pgconn.Batch
	if len(rows) > 0 {
		ids := make([]string, len(rows))
		for i := range rows {
			ids[i] = escapeElement.Replace(rows[i].id)
		}
		statements.ExecParams("DELETE FROM "+d.cfg.Table+" WHERE id = ANY($1)", params(`{"`+strings.Join(ids, `","`)+`"}`), nil, nil, nil)
	}
	statements.ExecParams("COMMIT", nil, nil, nil, nil)
	results, err := s.ExecBatch(ctx, &statements).ReadAll()
	if err == nil && len(rows) > 0 && results[0].CommandTag.RowsAffected() == 0 {
		return errors.New("DELETE removed no rows; check the table's row security policies, rules and triggers")
	}
	return err
}

func (d *database) strayPartition(ctx context.Context) (string, error) {
	s, err := d.acquire(ctx)
	if err != nil {
		return "", err
	}
	defer d.release(s)
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return s.value(ctx, "SELECT coalesce(partition::text, 'NULL') FROM "+d.cfg.Table+" WHERE partition < 0 OR partition >= $1 OR partition IS NULL LIMIT 1", d.cfg.Partitions)
}

func (d *database) listen(ctx context.Context, notified func(payload string)) error {
	conn, err := d.connect(ctx, d.cfg.NotificationDSN, func(_ *pgconn.PgConn, n *pgconn.Notification) { notified(n.Payload) })
	if err != nil {
		return err
	}
	defer disconnect(conn)
	err = conn.Exec(ctx, `LISTEN "`+strings.ReplaceAll(d.cfg.NotificationChannel, `"`, `""`)+`"`).Close()
	if err == nil {
		notified("")
	}
	for err == nil {
		err = conn.WaitForNotification(ctx)
	}
	return cmp.Or(ctx.Err(), err)
}
