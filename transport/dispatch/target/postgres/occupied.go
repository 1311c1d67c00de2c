package postgres

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/cluster/backoff"
	"innkeeper/transport/dispatch/target"
)

const (
	snapshotTimeout = 5 * time.Minute // enough for millions of channels
	minBackoff      = 100 * time.Millisecond
	maxBackoff      = 10 * time.Second
)

// requestSnapshot makes Run replace the occupied table. It never blocks.
func (d *database) requestSnapshot() {
	select {
	case d.stale <- struct{}{}:
	default:
	}
}

// Run implements target.Runner. It writes a snapshot at the start, because it cannot know which events earlier leaders or
// earlier versions of the rule have missed, and again on request.
func (d *database) Run(ctx context.Context) {
	if !d.sql.tracksOccupied() || d.config.Occupied == nil {
		return
	}
	for delay := minBackoff; ; {
		err := d.writeSnapshot(ctx)
		if ctx.Err() != nil {
			return
		}
		var retry <-chan time.Time
		stale := d.stale
		if err == nil {
			delay = minBackoff
		} else {
			if delay == minBackoff {
				d.config.Logger.Warn("cannot synchronize the table of occupied channels; retrying", "app", d.config.App, "rule", d.config.Rule, "err", err)
			}
			retry, stale, delay = time.After(delay), nil, backoff.Next(delay, 0, maxBackoff)
		}
		select {
		case <-stale:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// writeSnapshot uses its own connection, because it can take longer than the rule's timeout.
func (d *database) writeSnapshot(ctx context.Context) error {
	sockets := target.NewSockets(d.config.Dial)
	defer sockets.Reset()
	var conn *pgconn.PgConn
	err := d.config.Request(ctx, func(ctx context.Context) (err error) {
		conn, err = d.connect(ctx, sockets)
		return err
	})
	if err != nil {
		return err
	}
	patient := *d.config
	patient.Timeout = snapshotTimeout
	return patient.Request(ctx, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, sockets.Reset)()
		defer disconnect(conn)
		return d.withTables(ctx, conn, func() error { return d.replaceOccupied(ctx, conn) })
	})
}

// replaceOccupied reads the snapshot while it holds the exclusive lock. The read is linearizable, so the snapshot includes
// every event that any node has applied to the table, and a former leader cannot move the table backwards.
func (d *database) replaceOccupied(ctx context.Context, conn *pgconn.PgConn) error {
	c := d.config
	if _, err := run(ctx, conn, query{sql: sqlBegin}, limitTransaction(snapshotTimeout), query{sqlLockExclusive, d.lockParams()}); err != nil {
		return err
	}
	select {
	case <-d.stale: // this snapshot serves all requests so far
	default:
	}
	read, cancel := context.WithTimeout(ctx, idleInTransaction)
	defer cancel()
	snapshot, err := c.Occupied(read)
	if err != nil {
		return errors.Join(errors.New("cannot read the occupied channels"), err)
	}
	var rows occupiedRows
	for _, channel := range snapshot.Channels {
		rows.add(channel.Name, channel.Seq, channel.TimeMs)
	}
	_, err = run(ctx, conn,
		query{d.sql.deleteOthers, append(ruleParams(c), rows.channels.param())},
		query{d.sql.upsertOccupied, rows.params(c)},
		query{d.sql.setPosition, append(ruleParams(c), text(strconv.FormatUint(snapshot.Seq, 10)))},
		query{sql: sqlCommit})
	return err
}

// applyQueries returns the statements that apply new events, which are in order, to the occupied table.
func (d *database) applyQueries(records []*target.Record) (queries []query) {
	last := make(map[string]*target.Record, len(records))
	for _, r := range records {
		if r.Type == target.TypeOccupied || r.Type == target.TypeVacated {
			last[r.Channel] = r
		}
	}
	var occupied, vacated occupiedRows
	for _, r := range records {
		switch {
		case last[r.Channel] != r:
		case r.Type == target.TypeOccupied:
			occupied.add(r.Channel, r.Seq, r.TimeMs)
		default:
			vacated.add(r.Channel, r.Seq, r.TimeMs)
		}
	}
	if vacated.channels.length > 0 {
		queries = append(queries, query{d.sql.deleteVacated, append(ruleParams(d.config), vacated.channels.param())})
	}
	if occupied.channels.length > 0 {
		queries = append(queries, query{d.sql.upsertOccupied, occupied.params(d.config)})
	}
	return queries
}

// lockParams identify the advisory lock of the rule's rows. Batches share it, and a snapshot takes it exclusively.
func (d *database) lockParams() []param {
	key, _ := strconv.ParseInt(target.Digest(d.config.App, d.config.Rule)[:15], 16, 64)
	return []param{text(strconv.FormatInt(key, 10))}
}
