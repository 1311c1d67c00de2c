package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"innkeeper/actor/std/backoff"
)

const (
	// maxInFlight bounds the unacknowledged rows of a partition. Their bytes are bounded by the window.
	maxInFlight = 256
	// maxRetryPause is shorter than the burst of a rate limit, so that a partition can use the whole rate.
	maxRetryPause = 500 * time.Millisecond
)

// pipeline executes the rows of one round. It starts them in order, without waiting for the acknowledgements of other channels. A channel
// has at most one row in flight, because its owner might refuse that row and accept the next one.
type pipeline struct {
	*partition
	checkpoint checkpoint
	inFlight   []*row          // oldest first
	busy       map[string]bool // their channels
	failed     bool            // a row has to be retried, so no later one may start
}

// execute runs the commands of rows until all are done or the round's time is over. It returns the rows that are done, and records the
// progress of the others in c. locked is the latest time at which the partition's lock is known to have been held.
func (p *partition) execute(life context.Context, rows []row, c checkpoint, locked time.Time) (done []row) {
	end := time.Now().Add(roundTime)
	ctx, cancel := context.WithDeadline(life, locked.Add(roundTime+commandTime))
	defer cancel()
	l := &pipeline{partition: p, checkpoint: c, busy: map[string]bool{}}
	inTime := func() bool { return ctx.Err() == nil && time.Now().Before(end) }
	for rest, delay := rows, time.Duration(0); len(rest) > 0 && inTime(); {
		l.pass(ctx, rest, inTime)
		for len(rest) > 0 && rest[0].done {
			rest, delay = rest[1:], 0
		}
		if l.failed {
			p.stalled, delay = rest[0].id, backoff.Next(delay, minBackoff, maxRetryPause)
			pause(ctx, min(delay, time.Until(end)), nil)
		}
	}
	for i := range rows {
		c.recordProgress(&rows[i])
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !r.done })
}

// pass starts the rows that are not done, until one has to be retried. Nothing is in flight when it returns.
func (l *pipeline) pass(ctx context.Context, rows []row, inTime func() bool) {
	l.failed = false
	for i := range rows {
		r := &rows[i]
		if r.done {
			continue
		}
		l.prepare(r)
		channel := r.command.Channel()
		alone := r.id == l.stalled || channel == ""
		for len(l.inFlight) >= maxInFlight || l.busy[channel] || alone && len(l.inFlight) > 0 {
			l.awaitOldest(ctx)
		}
		if l.failed || !inTime() {
			break
		}
		if retry, err := r.command.Start(ctx); err != nil {
			l.settle(ctx, r, retry, err)
			continue
		}
		l.inFlight, l.busy[channel] = append(l.inFlight, r), true
		if alone {
			l.awaitOldest(ctx)
		}
	}
	for len(l.inFlight) > 0 {
		l.awaitOldest(ctx)
	}
}

// prepare decodes a row, unless that has been done.
func (l *pipeline) prepare(r *row) {
	switch {
	case r.command != nil:
	case r.oversized():
		r.command = invalid{fmt.Errorf("the payload is larger than %d bytes", maxPayloadSize)}
	case r.misencoded:
		r.command = invalid{errors.New("the payload is not valid UTF-8; check the encoding of the client that inserted it")}
	default:
		r.command = l.host.Prepare(l.cfg.App, r.key(), r.method, r.payload)
		l.checkpoint.resume(r)
	}
}

func (l *pipeline) awaitOldest(ctx context.Context) {
	r := l.inFlight[0]
	l.inFlight = l.inFlight[1:]
	delete(l.busy, r.command.Channel())
	retry, err := r.command.Wait()
	l.settle(ctx, r, retry, err)
}

func (l *pipeline) settle(ctx context.Context, r *row, retry bool, err error) {
	if retry {
		if !l.failed {
			l.monitor.explain(obstacle{blockedRow, l.number}, fmt.Sprintf("row %s cannot be executed: %v", r.id, err))
		}
		l.failed = true
		l.warn(ctx, "an outbox row cannot be executed yet; retrying", "partition", l.number, "id", r.id, "err", err)
		return
	}
	if err != nil {
		l.log.Error("discarding an outbox row that cannot be executed", "partition", l.number, "id", r.id, "method", fmt.Sprintf("%.40s", r.method), "err", err)
	}
	if r.id == l.stalled {
		l.stalled = ""
	}
	r.done, r.discarded, r.command, r.payload = true, err != nil, nil, nil
}

// invalid is the command of a row whose payload cannot be decoded.
type invalid struct{ reason error }

func (invalid) Channel() string                       { return "" }
func (invalid) Wait() (bool, error)                   { return false, nil }
func (c invalid) Start(context.Context) (bool, error) { return false, c.reason }
