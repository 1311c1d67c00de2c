package messages

import (
	"context"
	"errors"
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/host"
	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch/target"
)

// A new owner reports the counts of every channel that the log lists as open. A channel therefore closes only when all rules have accepted
// its final counts, or when the count store has a row for it or a gap marker. Whichever node owns the channel of a row delivers its counts.

const (
	// closingGrace is how long a closing channel waits for its rules before it gets a row.
	closingGrace = 2 * time.Second
	// finalBytesMax bounds the rows of one app, each of which counts as finalRowBytes and its channel's name.
	finalBytesMax = 2 << 20
	finalRowBytes = 192
	// scanPause is the time between two scans of an app's rows, per row.
	scanPause = time.Millisecond
)

// finals tracks the final counts of an app's channels on this node.
type finals struct {
	closing map[string]closingChannel
	rows    map[string]*finalRow // by channel
}

// closingChannel is a channel whose closed event waits.
type closingChannel struct {
	host.Change
	since time.Time
}

// finalRow is a row whose channel this node delivers.
type finalRow struct {
	version  uint64 // 0 until it is committed
	accepted bool   // by all rules, after this node learned of that version
}

func (f *finals) await(now time.Time, c host.Change) {
	if f.closing == nil {
		f.closing = map[string]closingChannel{}
	}
	f.closing[c.Name] = closingChannel{c, now}
}

func (f *finals) track(name string, row *finalRow) {
	if f.rows == nil {
		f.rows = map[string]*finalRow{}
	}
	f.rows[name] = row
}

// requeue makes the next scan queue the channels of all rows again, for a rule that has started since.
func (f *finals) requeue() {
	for _, row := range f.rows {
		row.version = 0
	}
}

func (f *finals) accept(name string) {
	if row := f.rows[name]; row != nil {
		row.accepted = true
	}
}

func (k *countSync) finalPrefix() string { return k.id + "/final/" }

// storeFinals records the losses of the app's rules and its closing channels, and lets those channels close.
func (k *countSync) storeFinals(ctx context.Context) error {
	unrecorded, others := k.sortClosing(time.Now())
	if err := k.recordLosses(ctx); err != nil {
		return err
	}
	for _, c := range others {
		k.allowClose(c)
	}
	return concurrently(unrecorded, func(c closingChannel) error {
		row := &finalRow{}
		k.app.locked(func() { k.app.finals.track(c.Name, row) })
		version, err := k.Log.Put(ctx, tables.Put{Table: CountTable, Key: k.finalPrefix() + target.Digest(c.Name), Value: []byte(c.Name)})
		if err == nil {
			k.app.locked(func() { row.version = version })
			k.allowClose(c)
		}
		return err
	})
}

// sortClosing returns the channels that need a row now, and those that may close without one.
func (k *countSync) sortClosing(now time.Time) (unrecorded, others []closingChannel) {
	a := k.app
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, c := range a.finals.closing {
		switch {
		case a.delivered(channel.SourceOccupancy, name):
			others = append(others, c)
		case now.Sub(c.since) < closingGrace:
			k.unfinished = true
		case k.finalBytes < finalBytesMax:
			k.finalBytes += finalRowBytes + len(name)
			unrecorded = append(unrecorded, c)
		default:
			for _, r := range a.rules {
				r.queue.lost = r.queue.lost || r.source == channel.SourceOccupancy && !r.queue.upToDate(name)
			}
			others = append(others, c)
		}
	}
	return unrecorded, others
}

// allowClose ends a wait, unless the channel has been used and has begun another one.
func (k *countSync) allowClose(c closingChannel) {
	var current bool
	k.app.locked(func() {
		current = k.app.finals.closing[c.Name] == c
		if current {
			delete(k.app.finals.closing, c.Name)
		}
	})
	if current {
		k.Owner().AllowClose(c.Change)
	}
}

// resumeFinals queues the channels of the rows that this node owns, and deletes the rows that are finished.
func (k *countSync) resumeFinals(ctx context.Context) error {
	if time.Now().Before(k.nextScan) {
		k.unfinished = true
		return nil
	}
	a, rows := k.app, k.Log.Scan(CountTable, tables.Range{Prefix: k.finalPrefix()})
	k.finalBytes, k.nextScan = 0, time.Now().Add(time.Duration(len(rows))*scanPause)
	var finished, orphans []tables.Row
	var owned finals
	for _, row := range rows {
		k.unfinished = true // this node may become the owner
		k.finalBytes += finalRowBytes + len(row.Value)
		k.Owner().IfOwner(k.id, string(row.Value), func(c host.Change) {
			a.mu.Lock()
			defer a.mu.Unlock()
			known := a.finals.rows[c.Name]
			switch {
			case known == nil || known.version != row.Version || !known.accepted && a.delivered(c.What, c.Name):
				known, c.MayBeInFlight = &finalRow{version: row.Version}, true
				a.finals.track(c.Name, known)
				if !a.changed(&c) {
					orphans = append(orphans, row)
				}
			case known.accepted && !slices.ContainsFunc(a.rules, func(r *rule) bool { return r.queue.lost }): // a discard is recorded first
				finished = append(finished, row)
			}
			owned.track(c.Name, known)
		})
	}
	a.locked(func() { a.finals.rows = owned.rows })
	return errors.Join(k.remove(ctx, finished), k.removeOrphans(ctx, orphans, func(row tables.Row) bool {
		return k.engine.Wants(k.id, string(row.Value))&channel.SourceOccupancy != 0
	}))
}
