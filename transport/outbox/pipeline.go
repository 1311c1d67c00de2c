package outbox

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"innkeeper/cluster/backoff"
)

// maxInFlight bounds the unacknowledged rows of a partition. Their bytes are bounded by batchBytes.
const maxInFlight = 256

// pipeline executes the rows of one round. It starts them in order, without waiting for the acknowledgements of other channels. A channel
// has at most one row in flight, because its owner might refuse that row and accept the next one.
type pipeline struct {
	*partition
	inFlight  []*row          // oldest first
	busy      map[string]bool // their channels
	failed    bool            // a row has to be retried, so no later one may start
	discarded int
}

// execute runs the commands of rows until all are done or the round's time is over. It returns the rows that are done.
func (p *partition) execute(life context.Context, rows []row) (done []row, discarded int) {
	end := time.Now().Add(roundTime)
	ctx, cancel := context.WithDeadline(life, end.Add(commandTime))
	defer cancel()
	l := &pipeline{partition: p, busy: map[string]bool{}}
	inTime := func() bool { return ctx.Err() == nil && time.Now().Before(end) }
	for rest, delay := rows, time.Duration(0); len(rest) > 0 && inTime(); {
		l.pass(ctx, rest, inTime)
		for len(rest) > 0 && rest[0].done {
			rest, delay = rest[1:], 0
		}
		if l.failed {
			p.stalled, delay = rest[0], backoff.Next(delay, minBackoff, maxBackoff)
			pause(ctx, min(delay, time.Until(end)), nil)
		}
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !r.done }), l.discarded
}

// pass starts the rows that are not done, until one has to be retried. Nothing is in flight when it returns.
func (l *pipeline) pass(ctx context.Context, rows []row, inTime func() bool) {
	l.failed = false
	for i := range rows {
		r := &rows[i]
		if r.done {
			continue
		}
		retried := l.prepare(r)
		channel := r.command.Channel()
		alone := retried || channel == ""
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

// prepare decodes a row, and reports whether it is the one that has stalled the partition.
func (l *pipeline) prepare(r *row) (stalled bool) {
	switch s := &l.stalled; {
	case s.command != nil && s.id == r.id && s.key == r.key && s.method == r.method && bytes.Equal(s.payload, r.payload):
		r.command = s.command
		return true
	case r.oversized:
		r.command = oversized{}
	case r.command == nil:
		r.command = l.host.Prepare(l.cfg.App, r.key, r.method, r.payload)
	}
	return false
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
		l.failed = true
		l.warn(ctx, "an outbox row cannot be executed yet; retrying", "partition", l.number, "id", r.id, "err", err)
		return
	}
	if err != nil {
		l.log.Error("discarding an outbox row that cannot be executed", "partition", l.number, "id", r.id, "method", fmt.Sprintf("%.40s", r.method), "err", err)
		l.discarded++
	}
	if r.id == l.stalled.id {
		l.stalled = row{}
	}
	r.done, r.command = true, nil
}

// oversized is the command of a row whose payload was not read.
type oversized struct{}

func (oversized) Channel() string     { return "" }
func (oversized) Wait() (bool, error) { return false, nil }

func (oversized) Start(context.Context) (bool, error) {
	return false, fmt.Errorf("the payload is larger than %d bytes", maxPayloadSize)
}
