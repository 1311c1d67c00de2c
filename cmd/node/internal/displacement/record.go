package displacement

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/wakeup"
	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
)

// Table has one row with all spans, or none if serials have never been ahead.
const Table = "serials-ahead"

const (
	rowKey       = "spans"
	writeTimeout = 10 * time.Second
	retryPause   = 250 * time.Millisecond
)

// Record reads and extends the spans. It implements host.Displacement, and is safe for concurrent use.
type Record struct {
	log  tables.Log
	wake wakeup.Signal

	mu    sync.Mutex // a leaf lock
	noted spans      // by this process, whether or not they have been written
}

// New returns a Record. Note has no effect without Run.
func New(log tables.Log) *Record { return &Record{log: log, wake: wakeup.New()} }

// Note records that a serial is ahead of the clock. It does not wait for the log. After a crash, the next owner notes the stored serials.
func (r *Record) Note(nowMs, serialMs int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.noted.at(nowMs).UntilMs < serialMs {
		r.noted = r.noted.with(span{FromMs: nowMs, UntilMs: serialMs + reserveMs})
		r.wake.Raise()
	}
}

// Run writes what has been noted, until ctx ends.
func (r *Record) Run(ctx context.Context) {
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		if r.write(ctx) != nil && sleep.For(ctx, retryPause) {
			r.wake.Raise()
		}
	}
}

func (r *Record) write(ctx context.Context) error {
	r.mu.Lock()
	noted := r.noted
	r.mu.Unlock()
	list, version := r.read()
	changed := false
	for _, s := range noted {
		if list.at(s.FromMs).UntilMs < s.UntilMs {
			s.Timeline = r.timeline()
			list, changed = list.with(s), true
		}
	}
	if !changed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	value, _ := json.Marshal(list) // strings and numbers always encode
	_, err := r.log.Swap(ctx, tables.Put{Table: Table, Key: rowKey, Value: value}, version, false)
	return err
}

func (r *Record) read() (list spans, version uint64) {
	row, found := r.log.Row(Table, rowKey)
	if found {
		_ = json.Unmarshal(row.Value, &list) // an unreadable row counts as empty
	}
	return list, row.Version
}

func (r *Record) timeline() string {
	row, _ := r.log.Row(event.RestoreTable, event.RestoreKey)
	restore, _ := event.DecodeRestore(row.Value) // without a restore, the timeline is empty
	return restore.Timeline
}

// EndMs returns a time after all serials that were ever ahead of the clock, or 0.
func (r *Record) EndMs() int64 {
	list, _ := r.read()
	if len(list) == 0 {
		return 0
	}
	return list[len(list)-1].UntilMs
}

// ReachMs returns how far serials were ahead at a time, as a Unix time, or 0 if they were not.
func (r *Record) ReachMs(atMs int64) int64 {
	list, _ := r.read()
	return list.at(atMs).UntilMs
}

// AheadAtRestore reports whether serials were ahead at the time of the latest restore. A later span can include that time too, if the clock
// was behind.
func (r *Record) AheadAtRestore(restoreMs int64) bool {
	list, _ := r.read()
	s := list.at(restoreMs)
	return s.UntilMs != 0 && s.Timeline != r.timeline()
}
