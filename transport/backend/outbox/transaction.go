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
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"
)

// rowLockTimeout is how long a deletion waits for a row that another transaction has locked. The row is deleted by a later round.
const rowLockTimeout = 50 * time.Millisecond

// lockedPartition is a transaction in PostgreSQL.
type lockedPartition struct {
	db *database
	*session
	number      int
	serverStart string
	sent        time.Time // of the latest statement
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

func (t *lockedPartition) setPayload(r *row, payload []byte) {
	r.setPayload(payload, t.isJSONB)
	r.misencoded = t.isUnchecked && !utf8.Valid(r.payload)
}

// valueErrorClasses are the classes of SQLSTATE that a single value can cause: cardinality, data, functions, limits and corruption.
var valueErrorClasses = []string{"21", "22", "2F", "38", "39", "P0", "54", "XX"}

func concernsValues(err error) bool {
	state := sqlState(err)
	return len(state) > 2 && slices.Contains(valueErrorClasses, state[:2])
}

func markUnreadable(err error) error {
	if concernsValues(err) {
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return err
}

func (t *lockedPartition) read(ctx context.Context, skip []string, maxRows, maxBytes int) (rows []row, err error) {
	err = t.query(ctx, t.readRows, params(t.number, array(skip), maxRows, maxBytes), resultFormats, func(columns [][]byte) {
		if rows == nil {
			rows = make([]row, 0, maxRows)
		}
		r := decodeRow(t.server, t.serverStart, columns)
		if len(columns[bodyColumn]) == r.size {
			t.setPayload(&r, bytes.Clone(columns[bodyColumn]))
		}
		rows = append(rows, r)
	})
	return rows, markUnreadable(err)
}

func (t *lockedPartition) readSmall(ctx context.Context, skip []string, maxRows int) (rows []row, foundLarge bool, err error) {
	err = t.query(ctx, t.layout.readSmall, params(t.number, array(skip), maxRows), resultFormats, func(columns [][]byte) {
		if foundLarge = foundLarge || columns[bodyColumn] == nil; foundLarge {
			return
		}
		if rows == nil {
			rows = make([]row, 0, maxRows)
		}
		r := decodeRow(t.server, t.serverStart, columns)
		r.size = len(columns[bodyColumn])
		t.setPayload(&r, bytes.Clone(columns[bodyColumn]))
		rows = append(rows, r)
	})
	return rows, foundLarge, markUnreadable(err)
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
	t.setPayload(r, payload)
	return nil
}

func (t *lockedPartition) list(ctx context.Context, skip []string, maxRows int) (ids []string, err error) {
	err = t.query(ctx, "SELECT id FROM "+t.db.cfg.Table+firstRows, params(t.number, array(skip), maxRows), nil, func(columns [][]byte) {
		ids = append(ids, string(columns[0]))
	})
	return ids, err
}

func (t *lockedPartition) identify(ctx context.Context, ids []string) (found identified, err error) {
	found.rows = map[string]*row{}
	found.faults, err = t.bisect(ctx, ids, roundTime, concernsValues, func(group []string) error {
		ctx, cancel := t.beginStatement(ctx)
		defer cancel()
		var statements pgconn.Batch
		statements.ExecParams("SAVEPOINT attempt", nil, nil, nil, nil)
		statements.ExecParams(t.identifyRows, params(t.number, array(group)), nil, nil, resultFormats)
		statements.ExecParams("RELEASE attempt", nil, nil, nil, nil)
		results, err := t.ExecBatch(ctx, &statements).ReadAll()
		if err != nil {
			return err
		}
		for _, result := range results {
			for _, columns := range result.Rows {
				r := decodeRow(t.server, t.serverStart, columns)
				copy(r.digest[:], columns[bodyColumn])
				found.rows[r.id] = &r
			}
		}
		return nil
	})
	return found, err
}

// bisect finds the rows for which an operation fails with an isolable error. The operation must run within the savepoint "attempt".
// Rows that remain after the first failure and the end of the patience have the fault errNotTried.
func (t *lockedPartition) bisect(ctx context.Context, ids []string, patience time.Duration, isolable func(error) bool, try func(group []string) error) (map[string]error, error) {
	faults, end := map[string]error{}, time.Now().Add(patience)
	for groups := [][]string{ids}; len(groups) > 0 && len(ids) > 0; {
		group := groups[len(groups)-1]
		groups = groups[:len(groups)-1]
		if len(faults) > 0 && time.Now().After(end) {
			for _, id := range group {
				faults[id] = errNotTried
			}
			continue
		}
		switch err := try(group); {
		case err == nil:
		case !isolable(err) || t.exec(ctx, "ROLLBACK TO attempt; RELEASE attempt") != nil:
			return nil, err
		case len(group) == 1:
			faults[group[0]] = err
		default:
			groups = append(groups, group[len(group)/2:], group[:len(group)/2])
		}
	}
	return faults, nil
}

func (t *lockedPartition) confirm(ctx context.Context) (_ time.Time, err error) {
	if time.Since(t.sent) > transferTime {
		err = t.exec(ctx, "SELECT")
	}
	return t.sent, err
}

func (t *lockedPartition) delete(ids []string, patience time.Duration) (d deletion, err error) {
	var incomplete []string // the groups of which DELETE has missed a row
	faults, err := t.bisect(t.db.life, ids, patience, concernsRows, func(group []string) error {
		complete, err := t.deleteGroup(group)
		if err == nil && !complete {
			incomplete = append(incomplete, group...)
		}
		return err
	})
	if err != nil {
		return d, err
	}
	skipped, err := t.identify(t.db.life, incomplete)
	if err != nil {
		return d, err
	}
	d.skipped = skipped.rows
	for _, id := range ids {
		if skipped.rows[id] != nil || skipped.faults[id] != nil {
			faults[id] = errSkipped
		}
		if faults[id] != nil {
			d.kept, d.reason = append(d.kept, id), cmp.Or(d.reason, faults[id])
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

// deleteGroup deletes rows within a savepoint. It reports whether DELETE has found and removed all of them.
func (t *lockedPartition) deleteGroup(ids []string) (complete bool, _ error) {
	ctx, cancel := t.beginStatement(t.db.life)
	defer cancel()
	values := params(t.number, array(ids))
	var statements pgconn.Batch
	statements.ExecParams("SET CONSTRAINTS ALL IMMEDIATE", nil, nil, nil, nil) // A deferred one would fail the whole transaction.
	statements.ExecParams(fmt.Sprint("SET LOCAL lock_timeout = ", rowLockTimeout.Milliseconds()), nil, nil, nil, nil)
	statements.ExecParams("SAVEPOINT attempt", nil, nil, nil, nil)
	statements.ExecParams("DELETE FROM "+t.db.cfg.Table+withIDs, values, nil, nil, nil)
	statements.ExecParams("RELEASE attempt", nil, nil, nil, nil)
	results, err := t.ExecBatch(ctx, &statements).ReadAll()
	return slices.ContainsFunc(results, func(r *pgconn.Result) bool { return r.CommandTag.RowsAffected() >= int64(len(ids)) }), err
}

func (t *lockedPartition) commit() error {
	defer t.db.release(t.session)
	return t.exec(t.db.life, "COMMIT")
}

// abort closes the connection, so that the next one checks the table and the privileges again.
func (t *lockedPartition) abort() { t.db.release(t.session) }
