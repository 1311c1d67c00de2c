//go:build integration

package backends

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/transport/backend/outbox"
)

// numbered returns what a recorder shows for the rows from 1 to n.
func numbered(n int) (rows []string) {
	for i := range n {
		rows = append(rows, fmt.Sprint("m", i+1))
	}
	return rows
}

func insertNumbered(t *testing.T, table string, n int) {
	execute(t, fmt.Sprintf("INSERT INTO %s (method, payload) SELECT 'm', to_jsonb(n) FROM generate_series(1, %d) n", table, n))
}

// updatedWhileExecuted commits an update of ten rows after their execution, and after their deletion has failed.
func updatedWhileExecuted(assignment string) func(*testing.T, string) {
	return func(t *testing.T, table string) {
		execute(t, "ALTER TABLE "+table+" ADD updated_at timestamptz DEFAULT now()")
		insertNumbered(t, table, 10)
		commit := transaction(t, "UPDATE "+table+" SET "+assignment)
		r := record(t, outbox.Config{Table: table})
		r.awaitLog("lock timeout")
		commit()
		awaitEmpty(t, table)
		r.expect(numbered(10)...)
	}
}

// markedAsSent has a trigger that updates ten rows instead of deleting them, at two attempts.
func markedAsSent(alteration, assignment string) func(*testing.T, string) {
	return func(t *testing.T, table string) {
		execute(t, fmt.Sprintf(`ALTER TABLE %s ADD attempts integer DEFAULT 0, %s;
			CREATE FUNCTION %[1]s_mark() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN UPDATE %[1]s SET attempts = attempts + 1, %[3]s WHERE id = OLD.id; RETURN NULL; END $$;
			CREATE TRIGGER mark BEFORE DELETE ON %[1]s FOR EACH ROW WHEN (OLD.attempts < 2) EXECUTE FUNCTION %[1]s_mark()`, table, alteration, assignment))
		insertNumbered(t, table, 10)
		r := record(t, outbox.Config{Table: table})
		awaitEmpty(t, table)
		r.expect(numbered(10)...)
	}
}

// keyAfterUpdate executes a row, and updates it. A second consumer, which has no checkpoint, must give it the same key.
func keyAfterUpdate(alteration string) func(*testing.T, string) {
	return func(t *testing.T, table string) {
		execute(t, "ALTER TABLE "+table+" ADD updates integer, "+alteration)
		insertNumbered(t, table, 1)
		commit := transaction(t, "UPDATE "+table+" SET updates = 1, touched = clock_timestamp()")
		first := record(t, outbox.Config{Table: table})
		first.awaitLog("lock timeout")
		first.set.Apply(nil)
		commit()
		if before, after := first.expect("m1"), record(t, outbox.Config{Table: table}).expect("m1"); before[0] != after[0] {
			t.Errorf("the key has changed from %s to %s", before[0], after[0])
		}
	}
}

// inEncoding has seven rows, of which the fourth has the byte 0x81. It is invalid in UTF-8, and undefined in Windows-1252.
func inEncoding(encoding, idType, reason string, left int) func(*testing.T, string) {
	return func(t *testing.T, table string) {
		name, _, _ := strings.Cut(table, ".")
		execute(t, fmt.Sprintf("CREATE DATABASE %s ENCODING %s TEMPLATE template0", name, encoding))
		dsn := strings.TrimSuffix(postgres(t).DSN(), "postgres") + name
		conn, err := pgconn.Connect(t.Context(), dsn+"?client_encoding=UTF8")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		if err := conn.Exec(t.Context(), fmt.Sprintf(`CREATE TABLE outbox (id %s, method text, payload text, partition int);
			INSERT INTO outbox SELECT (n || CASE WHEN n = 4 AND '%[1]s' = 'text' THEN bad ELSE '' END)::%[1]s, 'm', CASE WHEN n = 4 THEN bad ELSE n || 'é' END, 0
			FROM generate_series(1, 7) n, convert_from('\x81', '%s') bad`, idType, encoding)).Close(); err != nil {
			t.Fatal(err)
		}
		r := record(t, outbox.Config{DSN: dsn, Table: "outbox"})
		r.expect("m1é", "m2é", "m3é", "m5é", "m6é", "m7é")
		r.awaitLog(reason)
		eventually(t, func() error {
			if result := conn.ExecParams(t.Context(), "SELECT FROM outbox", nil, nil, nil, nil).Read(); result.CommandTag.RowsAffected() != int64(left) {
				return fmt.Errorf("%s and %v, want %d rows", result.CommandTag, result.Err, left)
			}
			return nil
		})
	}
}

// The cases run together regardless of -parallel, because most of them wait for the next attempt to delete a row.
func TestOutboxRows(t *testing.T) {
	postgres(t)
	var running sync.WaitGroup
	defer running.Wait()
	for name, test := range map[string]func(t *testing.T, table string){
		"updated without a change":         updatedWhileExecuted("method = method"),
		"updated with a timestamp":         updatedWhileExecuted("updated_at = now()"),
		"updated with a creation time":     updatedWhileExecuted("created_at = now()"),
		"updated with a payload":           updatedWhileExecuted("payload = '0', updated_at = now()"),
		"marked as sent":                   markedAsSent("ADD sent_at timestamptz", "sent_at = now()"),
		"marked, without a creation time":  markedAsSent("DROP created_at, ADD sent_at timestamptz", "sent_at = now()"),
		"marked in the payload":            markedAsSent("DROP created_at", "payload = to_jsonb(random())"),
		"the key with a creation time":     keyAfterUpdate("ADD touched timestamp DEFAULT 'epoch'"),
		"the key with the earliest time":   keyAfterUpdate("DROP created_at, ADD touched timestamptz DEFAULT now(), ADD at timestamp DEFAULT now()"),
		"the key with an optional time":    keyAfterUpdate("DROP created_at, ADD touched timestamptz"),
		"an invalid byte in SQL_ASCII":     inEncoding("SQL_ASCII", "int", "not valid UTF-8", 0),
		"an invalid byte in an ID":         inEncoding("SQL_ASCII", "text", "not valid UTF-8", 0),
		"a byte that cannot be translated": inEncoding("WIN1252", "int", "has no equivalent", 1),
		"an equal row after TRUNCATE, without a timestamp": func(t *testing.T, table string) {
			execute(t, "ALTER TABLE "+table+" DROP created_at")
			r := record(t, outbox.Config{Table: table})
			insertNumbered(t, table, 1)
			awaitEmpty(t, table)
			execute(t, "TRUNCATE "+table+" RESTART IDENTITY")
			insertNumbered(t, table, 1)
			if keys := r.expect("m1", "m1"); keys[0] == keys[1] {
				t.Errorf("the rows have the keys %q", keys)
			}
		},
		"a view that fails for some rows": func(t *testing.T, table string) {
			execute(t, fmt.Sprintf(`CREATE TABLE %s_text AS SELECT n AS id, CASE WHEN n IN (1, 900) THEN '{' ELSE n::text END AS body FROM generate_series(1, 1000) n;
				CREATE VIEW %[1]s_view AS SELECT id, 'm'::text AS method, 0 AS partition, body::jsonb AS payload FROM %[1]s_text`, table))
			r, all := record(t, outbox.Config{Table: table + "_view"}), numbered(1000)
			readable := append(all[1:899:899], all[900:]...)
			r.expect(readable...)
			r.awaitLog("invalid input syntax")
			execute(t, "UPDATE "+table+"_text SET body = id WHERE id = 900")
			r.expect(append(readable, "m900")...)
		},
		"marked as sent, behind a view": func(t *testing.T, table string) {
			const rows = 2500 // more than a checkpoint holds
			execute(t, fmt.Sprintf(`ALTER TABLE %s ADD sent_at timestamptz; CREATE VIEW %[1]s_unsent AS SELECT * FROM %[1]s WHERE sent_at IS NULL;
				CREATE FUNCTION %[1]s_mark() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE %[1]s SET sent_at = now() WHERE id = OLD.id; RETURN NULL; END $$;
				CREATE TRIGGER mark BEFORE DELETE ON %[1]s FOR EACH ROW EXECUTE FUNCTION %[1]s_mark()`, table))
			insertNumbered(t, table, rows)
			r := record(t, outbox.Config{Table: table + "_unsent"})
			awaitEmpty(t, table+"_unsent")
			r.expect(numbered(rows)...)
		},
		"a row without an ID": func(t *testing.T, table string) {
			execute(t, fmt.Sprintf("ALTER TABLE %s DROP CONSTRAINT outbox_pkey, ALTER id DROP NOT NULL; INSERT INTO %[1]s VALUES (NULL, 'm', '0')", table))
			r := record(t, outbox.Config{Table: table})
			insertNumbered(t, table, 1)
			r.expect("m1")
			insertNumbered(t, table, 1)
			r.expect("m1", "m1")
		},
	} {
		running.Go(func() { t.Run(name, func(t *testing.T) { test(t, createOutbox(t)) }) })
	}
}
