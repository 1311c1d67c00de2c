package raftstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"innkeeper/cluster/backoff"
)

// Tables reads and writes the rows of the replicated tables, from any node.
type Tables struct {
	store   *Store
	clock   logClock
	applied signal        // fired after each batch with table commands
	changed chan struct{} // cap 1, for Changed
}

// Put is a row to be written to a table.
type Put struct {
	Table, Key string
	Value      []byte
	IfAbsent   bool  // refuse with ErrExists when the row is there with another value
	ExpireMs   int64 // when the row goes by itself, unix ms by the leader's clock, or later; 0 for never
	NoWait     bool  // return when it is committed: this node may not have applied it yet
}

// Row is a row of a table. Value is shared: never write to it.
type Row struct {
	Key      string
	Value    []byte
	ExpireMs int64
	Version  uint64 // the table's version when it was written
}

// ErrExists refuses a Put with IfAbsent.
var ErrExists = errors.New("the row already exists")

// A write that found no leader, or one too busy, is tried again after a pause, each time one twice as long.
const (
	tableRetry    = 20 * time.Millisecond
	tableRetryMax = 320 * time.Millisecond
)

// tablePause is the pause before a try (0: the first one after a failure), by chance up to a quarter shorter or longer: who
// failed together does not come again together.
func tablePause(try int) time.Duration {
	d := backoff.After(try+1, tableRetry, tableRetryMax)
	return d*3/4 + rand.N(d/2)
}

// Put writes a row, from any node, and returns when this node has applied it. It tries until it knows the outcome or ctx
// or ApplyTimeout ends, then with ErrUnknownOutcome. A repeat under the hood is safe: with IfAbsent the same value counts
// as the same write, without it the last write wins. A row whose time is over already is not kept.
func (t *Tables) Put(ctx context.Context, p Put) (version uint64, err error) {
	v, err := t.write(ctx, &tableChange{Put: p})
	switch {
	case err != nil:
		return 0, t.store.op("put into "+p.Table, err)
	case v.exists:
		return 0, t.store.op("put into "+p.Table, ErrExists)
	}
	return v.version, nil
}

// Delete removes a row, from any node, and returns as Put does. A row that is not there is no error.
func (t *Tables) Delete(ctx context.Context, table, key string) (version uint64, err error) {
	v, err := t.write(ctx, &tableChange{Put: Put{Table: table, Key: key}, remove: true})
	return v.version, t.store.op("delete from "+table, err)
}

// Swap writes a row, or removes it, if it is still the one that was written at a version of the table; 0: if there is none.
// Else ErrExists. It returns as Put does. What is so already counts as done.
func (t *Tables) Swap(ctx context.Context, p Put, was uint64, remove bool) (version uint64, err error) {
	v, err := t.write(ctx, &tableChange{Put: p, remove: remove, was: &was})
	switch {
	case err != nil:
		return 0, t.store.op("swap in "+p.Table, err)
	case v.exists:
		return 0, t.store.op("swap in "+p.Table, ErrExists)
	}
	return v.version, nil
}

// Row is a row as applied here, unless it has expired by this node's clock.
func (t *Tables) Row(table, key string) (Row, bool) {
	t.store.fsm.mu.Lock()
	defer t.store.fsm.mu.Unlock()
	if tb := t.store.fsm.state.tables.byName[table]; tb != nil {
		if r, there := tb.find(key); there && !t.expired(r.expireMs) {
			return Row{Key: key, Value: r.value, ExpireMs: r.expireMs, Version: r.version}, true
		}
	}
	return Row{}, false
}

// Rows are all rows of a table as applied here, in the order of their keys, and the table's version.
func (t *Tables) Rows(table string) (rows []Row, version uint64) {
	t.store.fsm.mu.Lock()
	tb := t.store.fsm.state.tables.byName[table]
	if tb == nil {
		t.store.fsm.mu.Unlock()
		return nil, 0
	}
	t.store.fsm.state.tables.frozen++
	f := tb.freeze(table)
	t.store.fsm.mu.Unlock()
	for _, r := range f.list() {
		if !t.expired(r.ExpireMs) {
			rows = append(rows, r)
		}
	}
	return rows, f.version
}

func (t *Tables) expired(ms int64) bool {
	return ms != 0 && ms <= t.store.config.Clock.Earliest().UnixMilli()
}

// Version goes up with each change of a row; 0 for a table that nobody wrote to.
func (t *Tables) Version(table string) uint64 {
	t.store.fsm.mu.Lock()
	defer t.store.fsm.mu.Unlock()
	if tb := t.store.fsm.state.tables.byName[table]; tb != nil {
		return tb.version
	}
	return 0
}

// Changed is sent to (capacity 1, never waiting) when a row of any table may have changed. One reader.
func (t *Tables) Changed() <-chan struct{} { return t.changed }

// Wait returns when this node has applied a version of a table.
func (t *Tables) Wait(ctx context.Context, table string, version uint64) error {
	if t.store.mirror != nil && !t.store.config.mirrored(table) {
		return nil // it will never arrive here
	}
	for {
		changed := t.applied.wait()
		if t.Version(table) >= version {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for version %d of table %s: %w", version, table, ctx.Err())
		case <-t.store.ctx.Done():
			return fmt.Errorf("wait for version %d of table %s: %w", version, table, ErrClosed)
		}
	}
}

// write has the leader take a change, whoever that is by then.
func (t *Tables) write(ctx context.Context, c *tableChange) (tableVerdict, error) {
	b := c.append(nil)
	if err := checkCommand(b); err != nil {
		return tableVerdict{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if cmd := command(b[0]); sinceLevel[cmd] > LevelReleased { // the leader may be older
		if err := t.store.levels.Understood("the command "+cmd.String(), sinceLevel[cmd]); err != nil {
			return tableVerdict{}, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, t.store.config.ApplyTimeout)
	defer cancel()
	for try := 0; ; try++ {
		v, err := t.try(ctx, c)
		if err == nil && c.NoWait {
			return v, nil
		}
		if err == nil {
			return v, t.Wait(ctx, c.Table, v.version)
		}
		c.uncertain = c.uncertain || errors.Is(err, ErrUnknownOutcome)
		if errors.Is(err, ErrClosed) && t.store.ctx.Err() != nil {
			return tableVerdict{}, ErrClosed
		}
		if _, older := errors.AsType[*OlderError](err); older {
			return tableVerdict{}, err
		}
		timer := time.NewTimer(tablePause(try))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return tableVerdict{}, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
		case <-t.store.ctx.Done():
			timer.Stop()
			return tableVerdict{}, ErrClosed
		}
	}
}

func (t *Tables) try(ctx context.Context, c *tableChange) (tableVerdict, error) {
	leader := t.store.Leader()
	switch {
	case leader == t.store.config.NodeID:
		return t.apply(ctx, c)
	case leader == "" || t.store.config.Forward == nil:
		return tableVerdict{}, &NotLeaderError{Leader: leader}
	}
	c.NowMs = t.store.config.Clock.Earliest().UnixMilli() // see logClock.witness; the leader stamps the change anew
	answer, err := t.store.config.Forward.Forward(ctx, leader, append([]byte{forwardTable, forwardVersion}, c.append(nil)...))
	if err != nil {
		return tableVerdict{}, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return decodeTableVerdict(answer)
}

// apply is the leader's side: it stamps the change, so that one clock counts. Where the log's clock is ahead, since an earlier
// leader's was, the row gets that much more time: it would be dropped too early otherwise, or at once.
func (t *Tables) apply(ctx context.Context, c *tableChange) (tableVerdict, error) {
	if err := t.store.levels.checkRaise(c); err != nil {
		return tableVerdict{}, err
	}
	for again := true; ; again = false {
		now := t.store.config.Clock.Now()
		change := *c
		var ahead int64
		change.NowMs, ahead = t.stamp()
		if c.ExpireMs > now.UnixMilli() {
			change.ExpireMs += ahead
		}
		r, err := t.store.apply(ctx, change.append(nil))
		if err != nil {
			return tableVerdict{}, err
		}
		v, ok := r.(tableVerdict)
		if !ok {
			return tableVerdict{}, fmt.Errorf("%w: %v", ErrUnknownOutcome, r)
		}
		// A new leader may learn only now how far the log's clock is.
		if again && c.ExpireMs > t.store.config.Clock.Now().UnixMilli() && t.clock.passed(change.ExpireMs) {
			continue
		}
		return v, nil
	}
}

// forwarded answers another node's change.
func (t *Tables) forwarded(ctx context.Context, body []byte) ([]byte, error) {
	cmd, rest, err := splitCommand(body)
	if err == nil && cmd != cmdTablePut && cmd != cmdTableDelete && cmd != cmdTableSwap && cmd != cmdPlanted {
		err = fmt.Errorf("%v is no table command", cmd)
	}
	var c *tableChange
	if err == nil {
		c, err = decodeTableChange(cmd, rest)
	}
	if err != nil {
		return nil, fmt.Errorf("forwarded table command: %w: %w", ErrInvalid, err)
	}
	t.clock.witness(c.NowMs, time.Now())
	v, err := t.apply(ctx, c)
	if err != nil {
		return appendRefusal(nil, err), nil
	}
	return appendTableVerdict(nil, v), nil
}
