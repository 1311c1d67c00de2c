package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"innkeeper/actor/std/backoff"
	"innkeeper/transport/dispatch/target"
)

const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 10 * time.Second
	// maxCheckInterval bounds the time between two checks that the server is still the one that has the snapshot.
	maxCheckInterval = 5 * time.Second
	// incompleteRetry is when a snapshot is repeated after the server has refused some of its channels.
	incompleteRetry = time.Minute
)

// A snapshot may take minPatience plus timePerChannel for each channel. The first part doubles after each timeout.
const (
	minPatience     = 15 * time.Second
	timePerChannel  = 300 * time.Microsecond
	snapshotTimeout = 5 * time.Minute // enough for millions of channels
)

// requestSnapshot makes Run replace the occupied table. It never blocks.
func (d *database) requestSnapshot() {
	select {
	case d.stale <- struct{}{}:
	default:
	}
}

// Run implements target.Runner. It writes a snapshot at the start, because it cannot know which events earlier leaders or
// earlier versions of the rule have missed. It writes another one on request, and whenever the server may have lost commits.
func (d *database) Run(ctx context.Context) {
	if !d.sql.tracksOccupied() || d.config.Occupied == nil {
		return
	}
	k := &keeper{database: d, patience: minPatience, delay: minBackoff}
	for {
		err := k.connectAndKeep(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			k.report(fmt.Errorf("cannot synchronize the table of occupied channels: %w", err))
		}
		select {
		case <-time.After(k.delay):
			k.delay = backoff.Next(k.delay, 0, maxBackoff)
		case <-ctx.Done():
			return
		}
	}
}

// keeper is the state of Run. It has its own connection, because a snapshot can take longer than the rule's timeout.
type keeper struct {
	*database
	conn     *pgconn.PgConn
	sockets  *target.Sockets
	patience time.Duration
	delay    time.Duration // before the next connection
	failing  bool
}

func (k *keeper) report(err error) {
	if err != nil && !k.failing {
		k.config.Logger.Warn("the table of occupied channels is out of date; retrying", "app", k.config.App, "rule", k.config.Rule, "err", err)
	}
	if k.failing = err != nil; k.config.Report != nil {
		k.config.Report(err)
	}
}

// connectAndKeep keeps the table exact until the connection fails. It returns nil if an idle connection was closed, which is not a
// failure unless the next one fails too.
func (k *keeper) connectAndKeep(ctx context.Context) error {
	if err := k.open(ctx); err != nil {
		return err
	}
	defer k.close()
	for ctx.Err() == nil {
		written, err := k.writeSnapshot(ctx)
		if err != nil {
			return err
		}
		k.delay = minBackoff
		k.report(written.refusal)
		switch err := k.awaitStale(ctx, written); {
		case err == nil:
		case target.StageOf(err) == target.Broken:
			return nil
		default:
			return err
		}
	}
	return nil
}

func (k *keeper) open(ctx context.Context) error {
	k.sockets = target.NewSockets(k.config.Dial)
	err := k.request(ctx, k.config.Timeout, func(ctx context.Context) (err error) {
		k.conn, err = k.connect(ctx, k.sockets)
		if _, classified := errors.AsType[*target.Error](err); err != nil && !classified {
			return target.Failed(target.Connect, err)
		}
		return err
	})
	if err != nil {
		k.sockets.Reset()
	}
	return err
}

func (k *keeper) close() {
	if k.conn == nil {
		return
	}
	defer time.AfterFunc(time.Second, k.sockets.Reset).Stop()
	disconnect(k.conn)
	k.sockets.Reset()
	k.conn = nil
}

// request runs one request on the keeper's connection.
func (k *keeper) request(ctx context.Context, timeout time.Duration, do func(context.Context) error) error {
	c := *k.config
	c.Timeout = timeout
	return c.Request(ctx, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, k.sockets.Reset)()
		return do(ctx)
	})
}

// awaitStale returns when the table needs another snapshot.
//
// A standby that takes over can lack the latest commits, and the former primary may neither answer nor close its connections. Failed
// writes do not reveal this: a rule can be idle, a pooler can hide the change, and writes also time out while a large snapshot holds
// the lock. So the keeper asks regularly which server it is connected to.
func (k *keeper) awaitStale(ctx context.Context, written snapshotResult) error {
	tick := time.NewTicker(min(k.config.Timeout, maxCheckInterval))
	defer tick.Stop()
	for since := time.Now(); written.refusal == nil || time.Since(since) < incompleteRetry; {
		select {
		case <-k.stale:
			return nil
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if k.sockets.Moved() { // the new address may lead to the same server, which needs no snapshot
			k.close()
			if err := k.open(ctx); err != nil {
				return err
			}
		}
		var server string
		err := k.request(ctx, k.config.Timeout, func(ctx context.Context) (err error) {
			server, err = k.server(ctx)
			return err
		})
		if err != nil || server != written.server {
			return err
		}
	}
	return nil
}

// server identifies the server by its start time. It returns "" if the server has no snapshot of the rule.
func (k *keeper) server(ctx context.Context) (string, error) {
	results, err := run(ctx, k.conn, query{k.sql.selectServer, ruleParams(k.config)})
	if err != nil || len(results[0].Rows) == 0 {
		return "", err
	}
	return string(results[0].Rows[0][0]), nil
}

// snapshotResult describes a committed snapshot.
type snapshotResult struct {
	server  string
	refusal error // set if the server refused some channels
}

func (k *keeper) writeSnapshot(ctx context.Context) (written snapshotResult, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := errors.New("the server did not complete the snapshot in time")
	watchdog := time.AfterFunc(k.patience+idleInTransaction, func() { cancel(late) })
	defer watchdog.Stop()
	err = k.request(ctx, snapshotTimeout, func(ctx context.Context) error {
		return classify(k.withTables(ctx, k.conn, func() error {
			snapshot, err := k.lockAndRead(ctx)
			if err == nil {
				watchdog.Reset(k.patience + time.Duration(len(snapshot.Channels))*timePerChannel)
				written, err = k.replaceOccupied(ctx, snapshot)
			}
			return err
		}), nil)
	})
	if context.Cause(ctx) == late {
		k.patience = min(2*k.patience, snapshotTimeout)
	}
	return written, err
}

// lockAndRead begins a transaction, and reads the snapshot while it holds the exclusive lock. The read is linearizable, so the snapshot
// includes every event that any node has applied to the table, and a former leader cannot move the table backwards.
func (k *keeper) lockAndRead(ctx context.Context) (snapshot target.Snapshot, err error) {
	if _, err := run(ctx, k.conn, query{sql: sqlBegin}, limitTransaction(snapshotTimeout), query{sqlLockExclusive, k.lockParams()}); err != nil {
		return snapshot, err
	}
	select {
	case <-k.stale: // this snapshot serves all requests so far
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, idleInTransaction)
	defer cancel()
	if snapshot, err = k.config.Occupied(ctx); err != nil {
		err = fmt.Errorf("cannot read the occupied channels: %w", err)
	}
	return snapshot, err
}

// replaceOccupied writes the snapshot and commits it. It leaves out channels that the server refuses, so that they cannot block the others.
func (k *keeper) replaceOccupied(ctx context.Context, snapshot target.Snapshot) (written snapshotResult, err error) {
	c := k.config
	var stored textArray
	var upsert func([]target.OccupiedChannel) error
	upsert = func(channels []target.OccupiedChannel) error {
		var rows occupiedRows
		for _, channel := range channels {
			rows.add(channel.Name, channel.Seq, channel.TimeMs)
		}
		_, err := run(ctx, k.conn, query{sql: "SAVEPOINT part"}, query{k.sql.upsertOccupied, rows.params(c)}, query{sql: "RELEASE part"})
		if class := target.ClassOf(classify(err, nil)); class != target.Refused && class != target.TooLarge || len(channels) == 0 {
			stored.elements, stored.length = append(stored.elements, rows.channels.elements...), stored.length+rows.channels.length
			return err
		}
		if _, err := run(ctx, k.conn, query{sql: "ROLLBACK TO part"}, query{sql: "RELEASE part"}); err != nil {
			return err
		}
		if len(channels) == 1 {
			written.refusal = target.Failed(target.Response, fmt.Errorf("the table of occupied channels lacks channel %.80q, which the server refuses: %.300s", channels[0].Name, err))
			return nil
		}
		if err := upsert(channels[:len(channels)/2]); err != nil {
			return err
		}
		return upsert(channels[len(channels)/2:])
	}
	if err := upsert(snapshot.Channels); err != nil {
		return written, err
	}
	_, err = run(ctx, k.conn,
		query{k.sql.deleteOthers, append(ruleParams(c), stored.param())},
		query{k.sql.setPosition, append(ruleParams(c), text(strconv.FormatUint(snapshot.Seq, 10)))})
	if err == nil {
		written.server, err = k.server(ctx)
	}
	if err == nil {
		_, err = run(ctx, k.conn, query{sql: sqlCommit})
	}
	return written, err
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
