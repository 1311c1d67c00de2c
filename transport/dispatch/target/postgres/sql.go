package postgres

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/dispatch/target"
)

// positionSuffix names the table that holds the sequence number of each rule's latest snapshot.
const positionSuffix = "_position"

// idleInTransaction is when the server ends the transaction of a node that froze or lost its network, and releases its locks.
const idleInTransaction = 10 * time.Second

const (
	sqlBegin  = "BEGIN ISOLATION LEVEL READ COMMITTED"
	sqlCommit = "COMMIT"
)

const (
	sqlLockShared    = "SELECT pg_advisory_xact_lock_shared($1::bigint)"
	sqlLockExclusive = "SELECT pg_advisory_xact_lock($1::bigint)"
)

// limitTransaction makes the server end a transaction that the node has abandoned. Otherwise every retry would leave another
// backend waiting for the same lock. The keepalive settings cover a node that disappears in the middle of a statement.
func limitTransaction(statement time.Duration) query {
	ms := func(d time.Duration) param { return text(strconv.FormatInt(max(d.Milliseconds(), 1), 10)) }
	return query{`SELECT set_config('statement_timeout', $1, true), set_config('idle_in_transaction_session_timeout', $2, true),
		set_config('tcp_keepalives_idle', '10', true), set_config('tcp_keepalives_interval', '2', true)`, []param{ms(statement), ms(idleInTransaction)}}
}

// statements is the SQL for one pair of tables. Table names are validated and quoted, and all values are parameters. $1 and $2
// are always the app and the rule.
type statements struct {
	createTables, insertEvents string
	// These are empty without an occupied table.
	upsertOccupied, deleteVacated, deleteOthers, selectPosition, setPosition, selectServer string
}

func (s *statements) tracksOccupied() bool { return s.upsertOccupied != "" }

// quote folds a name to lower case, as PostgreSQL does with the unquoted names in users' queries.
func quote(table string) string {
	return `"` + strings.ReplaceAll(strings.ToLower(table), ".", `"."`) + `"`
}

func newStatements(eventsTable, occupiedTable string) statements {
	sql := strings.NewReplacer("{events}", quote(eventsTable), "{occupied}", quote(occupiedTable), "{position}", quote(occupiedTable+positionSuffix)).Replace
	s := statements{
		// Concurrent CREATE TABLE IF NOT EXISTS statements can fail, so they take a lock. The body is json and not jsonb, which
		// rejects \u0000.
		createTables: sql(`SELECT pg_advisory_xact_lock(hashtext('innkeeper: create tables'));
			CREATE TABLE IF NOT EXISTS {events} (
				id text COLLATE "C" PRIMARY KEY, row_id bigint GENERATED ALWAYS AS IDENTITY, app text NOT NULL, rule text NOT NULL,
				source text NOT NULL, type text NOT NULL, channel text NOT NULL, seq bigint, time timestamptz NOT NULL, body json NOT NULL);`),
		insertEvents: sql(`INSERT INTO {events} (id, app, rule, source, type, channel, seq, time, body)
			SELECT id, $1::text, $2::text, source, type, channel, nullif(seq, 0), coalesce(to_timestamp(nullif(ms, 0)::float8 / 1000), now()), body::json
			FROM unnest($3::text[], $4::text[], $5::text[], $6::text[], $7::bigint[], $8::bigint[], $9::text[])
				WITH ORDINALITY AS batch (id, source, type, channel, seq, ms, body, n)
			ORDER BY n ON CONFLICT DO NOTHING`),
	}
	if occupiedTable == "" {
		return s
	}
	s.createTables += sql(`
		CREATE TABLE IF NOT EXISTS {occupied} (
			app text NOT NULL, rule text NOT NULL, channel text NOT NULL, seq bigint NOT NULL, since timestamptz NOT NULL,
			PRIMARY KEY (channel, app, rule));
		CREATE TABLE IF NOT EXISTS {position} (app text NOT NULL, rule text NOT NULL, seq bigint NOT NULL, PRIMARY KEY (app, rule));`)
	s.upsertOccupied = sql(`INSERT INTO {occupied} AS o (app, rule, channel, seq, since)
		SELECT $1::text, $2::text, channel, seq, to_timestamp(ms::float8 / 1000) FROM unnest($3::text[], $4::bigint[], $5::bigint[]) AS batch (channel, seq, ms)
		ON CONFLICT (channel, app, rule) DO UPDATE SET seq = excluded.seq, since = excluded.since
		WHERE (o.seq, o.since) <> (excluded.seq, excluded.since)`)
	s.deleteVacated = sql(`DELETE FROM {occupied} WHERE app = $1 AND rule = $2 AND channel = ANY ($3::text[])`)
	s.deleteOthers = sql(`DELETE FROM {occupied} WHERE app = $1 AND rule = $2
		AND channel = ANY (ARRAY(SELECT channel FROM {occupied} WHERE app = $1 AND rule = $2 EXCEPT SELECT unnest($3::text[])))`)
	s.selectPosition = sql(`SELECT seq FROM {position} WHERE app = $1 AND rule = $2`)
	s.selectServer = sql(`SELECT extract(epoch FROM pg_postmaster_start_time()) FROM {position} WHERE app = $1 AND rule = $2`)
	s.setPosition = sql(`INSERT INTO {position} (app, rule, seq) VALUES ($1, $2, $3::bigint) ON CONFLICT (app, rule) DO UPDATE SET seq = excluded.seq`)
	return s
}

type query struct {
	sql    string
	params []param
}

type param struct {
	value  []byte
	format int16 // 0 is text and 1 is binary
}

func text(value string) param { return param{value: []byte(value)} }

func ruleParams(c *target.Config) []param { return []param{text(c.App), text(c.Rule)} }

// run executes queries in one round trip. It uses unnamed statements, which also work through a connection pooler.
func run(ctx context.Context, conn *pgconn.PgConn, queries ...query) ([]*pgconn.Result, error) {
	var batch pgconn.Batch
	for _, q := range queries {
		values, formats := make([][]byte, len(q.params)), make([]int16, len(q.params))
		for i, p := range q.params {
			values[i], formats[i] = p.value, p.format
		}
		batch.ExecParams(q.sql, values, nil, formats, nil)
	}
	results, err := conn.ExecBatch(ctx, &batch).ReadAll()
	if err == nil && len(results) != len(queries) {
		err = fmt.Errorf("the server returned %d results for %d statements", len(results), len(queries))
	}
	return results, err
}

func firstInt(r *pgconn.Result) (uint64, bool) {
	if len(r.Rows) == 0 {
		return 0, false
	}
	n, err := strconv.ParseUint(string(r.Rows[0][0]), 10, 64)
	return n, err == nil
}

// Type OIDs of array elements.
const (
	oidBigint = 20
	oidText   = 25
)

// array builds a one-dimensional array in PostgreSQL's binary format, which needs no quoting.
type array struct {
	elements []byte
	length   uint32
}

func (a *array) encode(oid uint32) param {
	value := make([]byte, 0, 20+len(a.elements))
	for _, field := range []uint32{1, 0, oid, a.length, 1} { // dimensions, has nulls, element type, length, lower bound
		value = binary.BigEndian.AppendUint32(value, field)
	}
	return param{append(value, a.elements...), 1}
}

type textArray struct{ array }

// add appends valid UTF-8 without NUL.
func (a *textArray) add(value string) {
	a.elements = append(binary.BigEndian.AppendUint32(a.elements, uint32(len(value))), value...)
	a.length++
}

// maxNameBytes keeps a key of the occupied table below the 2,704 bytes that an index entry can have.
const maxNameBytes = 2200

// storedName returns a channel name as PostgreSQL can store it. Different names stay different: NUL and each byte of invalid UTF-8 become
// U+FFFD and two hexadecimal digits, U+FFFD itself is doubled, and a name that is too long ends with U+FFFD, "#" and its hash.
func storedName(name string) string {
	if len(name) <= maxNameBytes && !strings.ContainsAny(name, "\x00\ufffd") { // U+FFFD also matches invalid UTF-8
		return name
	}
	var stored strings.Builder
	for rest := name; rest != ""; {
		if stored.Len() > maxNameBytes {
			return stored.String() + "\ufffd#" + target.Digest(name)
		}
		r, size := utf8.DecodeRuneInString(rest)
		switch {
		case r == 0 || r == utf8.RuneError && size == 1:
			fmt.Fprintf(&stored, "\ufffd%02X", rest[0])
		case r == utf8.RuneError:
			stored.WriteString("\ufffd\ufffd")
		default:
			stored.WriteRune(r)
		}
		rest = rest[size:]
	}
	return stored.String()
}

func (a *textArray) param() param { return a.encode(oidText) }

type bigintArray struct{ array }

func (a *bigintArray) add(value uint64) {
	a.elements = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(a.elements, 8), value)
	a.length++
}

func (a *bigintArray) param() param { return a.encode(oidBigint) }

// eventRows are the parameters of insertEvents.
type eventRows struct {
	ids, sources, types, channels, bodies textArray
	seqs, times                           bigintArray
}

func (e *eventRows) add(id string, r *target.Record) {
	e.ids.add(id)
	e.sources.add(r.Source)
	e.types.add(r.Type)
	e.channels.add(storedName(r.Channel))
	e.seqs.add(r.Seq)
	e.times.add(uint64(r.TimeMs))
	e.bodies.add(strings.ToValidUTF8(string(r.JSON()), "\ufffd"))
}

func (e *eventRows) params(c *target.Config) []param {
	return append(ruleParams(c), e.ids.param(), e.sources.param(), e.types.param(), e.channels.param(), e.seqs.param(), e.times.param(), e.bodies.param())
}

// occupiedRows are the parameters of upsertOccupied.
type occupiedRows struct {
	channels    textArray
	seqs, times bigintArray
}

func (o *occupiedRows) add(channel string, seq uint64, timeMs int64) {
	o.channels.add(storedName(channel))
	o.seqs.add(seq)
	o.times.add(uint64(timeMs))
}

func (o *occupiedRows) params(c *target.Config) []param {
	return append(ruleParams(c), o.channels.param(), o.seqs.param(), o.times.param())
}
