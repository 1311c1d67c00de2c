package outbox

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// rowLockTimeout is how long a deletion waits for a row that another transaction has locked. The row is deleted by a later round.
const rowLockTimeout = 50 * time.Millisecond

// lockedPartition is a transaction in PostgreSQL.
type lockedPartition struct {
	db *database
	*session
	number int
	sent   time.Time // of the latest statement
}

func (t *lockedPartition) beginStatement(ctx context.Context) (context.Context, context.CancelFunc) {
	t.sent = time.Now()
	return context.WithTimeout(ctx, queryTimeout)
}

// query calls each for the rows of a result. The columns are valid only during the call.
func (t *lockedPartition) query(ctx context.Context, sql string, values [][]byte, formats []int16, each func(columns [][]byte)) error {
	ctx, cancel := t.beginStatement(ctx)
	defer cancel()
	result := t.ExecParams(ctx, sql, values, nil, nil, formats)
	for result.NextRow() {
		each(result.Values())
	}
	_, err := result.Close()
	return err
}

func (t *lockedPartition) exec(ctx context.Context, sql string) error {
	ctx, cancel := t.beginStatement(ctx)
	defer cancel()
	return t.Exec(ctx, sql).Close()
}

func (t *lockedPartition) read(ctx context.Context, skip []string, maxRows, maxBytes int) (rows []row, err error) {
	err = t.query(ctx, t.readRows, params(t.number, array(skip), maxRows, maxBytes), resultFormats, func(columns [][]byte) {
		if rows == nil {
			rows = make([]row, 0, maxRows)
		}
		r := decodeRow(t.server, columns)
		if len(columns[bodyColumn]) == r.size {
			r.setPayload(bytes.Clone(columns[bodyColumn]), t.isJSONB)
		}
		rows = append(rows, r)
	})
	return rows, err
}

func (t *lockedPartition) readSmall(ctx context.Context, skip []string, maxRows int) (rows []row, foundLarge bool, err error) {
	err = t.query(ctx, t.layout.readSmall, params(t.number, array(skip), maxRows), resultFormats, func(columns [][]byte) {
		if foundLarge = foundLarge || columns[bodyColumn] == nil; foundLarge {
			return
		}
		if rows == nil {
			rows = make([]row, 0, maxRows)
		}
		r := decodeRow(t.server, columns)
		r.size = len(columns[bodyColumn])
		r.setPayload(bytes.Clone(columns[bodyColumn]), t.isJSONB)
		rows = append(rows, r)
	})
	return rows, foundLarge, err
}

// load uses several statements, so that a slow transfer is not mistaken for a frozen node.
func (t *lockedPartition) load(ctx context.Context, r *row, w *window) error {
	if err := t.query(ctx, t.declareParts, params(t.number, array([]string{r.id})), nil, nil); err != nil {
		return err
	}
	payload, received := make([]byte, 0, r.size), 0
	for parts, requested := 0, 0; parts == requested; {
		parts, requested = 0, w.bytes/minWindowBytes
		before := received
		err := t.query(ctx, fmt.Sprintf("FETCH %d FROM parts", requested), nil, []int16{1}, func(columns [][]byte) {
			if parts, received = parts+1, received+len(columns[0]); received <= r.size {
				payload = append(payload, columns[0]...)
			}
		})
		if err != nil {
			return err
		}
		w.transferred(received-before, time.Since(t.sent), parts == requested)
	}
	if received != r.size {
		return fmt.Errorf("row %s was changed while it was read", r.id)
	}
	r.setPayload(payload, t.isJSONB)
	return nil
}

func (t *lockedPartition) identify(ctx context.Context, ids []string) (map[string]string, error) {
	fingerprints := map[string]string{}
	return fingerprints, t.query(ctx, t.identifyRows, params(t.number, array(ids)), resultFormats, func(columns [][]byte) {
		r := decodeRow(t.server, columns)
		copy(r.digest[:], columns[bodyColumn])
		fingerprints[r.id] = r.fingerprint()
	})
}

func (t *lockedPartition) confirm(ctx context.Context) (_ time.Time, err error) {
	if time.Since(t.sent) > transferTime {
		err = t.exec(ctx, "SELECT")
	}
	return t.sent, err
}

// delete finds the rows that the database refuses to delete by bisection.
func (t *lockedPartition) delete(ids []string, patience time.Duration) (d deletion, err error) {
	end := time.Now().Add(patience)
	for groups := [][]string{ids}; len(groups) > 0 && len(ids) > 0; {
		group := groups[len(groups)-1]
		groups = groups[:len(groups)-1]
		if d.reason != nil && time.Now().After(end) {
			d.kept = append(d.kept, group...)
			continue
		}
		switch err := t.deleteGroup(group, &d); {
		case err == nil:
		case !concernsRows(err) || t.exec(t.db.life, "ROLLBACK TO deletion; RELEASE deletion") != nil:
			return d, err
		case len(group) == 1:
			d.kept, d.reason = append(d.kept, group[0]), err
		default:
			groups, d.reason = append(groups, group[len(group)/2:], group[:len(group)/2]), cmp.Or(d.reason, err)
		}
	}
	return d, nil
}

// concernsRows reports whether an error of DELETE may come from single rows, like that of a constraint, a trigger or a row lock.
func concernsRows(err error) bool {
	state := sqlState(err)
	return state != "" && !strings.HasPrefix(state, accessRuleClass) && !strings.HasPrefix(state, transactionStateClass)
}

var errSkipped = errors.New("DELETE skipped it; check the table's row security policies, rules and triggers")

// deleteGroup deletes rows within a savepoint. It adds those that DELETE skips without an error to d.
func (t *lockedPartition) deleteGroup(ids []string, d *deletion) error {
	ctx, cancel := t.beginStatement(t.db.life)
	defer cancel()
	values := params(t.number, array(ids))
	var statements pgconn.Batch
	statements.ExecParams("SET CONSTRAINTS ALL IMMEDIATE", nil, nil, nil, nil) // A deferred one would fail the whole transaction.
	statements.ExecParams(fmt.Sprint("SET LOCAL lock_timeout = ", rowLockTimeout.Milliseconds()), nil, nil, nil, nil)
	statements.ExecParams("SAVEPOINT deletion", nil, nil, nil, nil)
	statements.ExecParams("DELETE FROM "+t.db.cfg.Table+withIDs, values, nil, nil, nil)
	statements.ExecParams("RELEASE deletion", nil, nil, nil, nil)
	results, err := t.ExecBatch(ctx, &statements).ReadAll()
	if err != nil || slices.ContainsFunc(results, func(r *pgconn.Result) bool { return r.CommandTag.RowsAffected() >= int64(len(ids)) }) {
		return err
	}
	return t.query(ctx, "SELECT id FROM "+t.db.cfg.Table+withIDs, values, nil, func(columns [][]byte) {
		d.kept, d.reason = append(d.kept, string(columns[0])), errSkipped
	})
}

func (t *lockedPartition) commit() error {
	defer t.db.release(t.session)
	return t.exec(t.db.life, "COMMIT")
}

// abort closes the connection, so that the next one checks the table and the privileges again.
func (t *lockedPartition) abort() { t.db.release(t.session) }
