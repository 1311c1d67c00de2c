package archive

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Entry is one publish.
type Entry struct {
	At      Serial
	Of      []Serial // publishes that it changes
	Data    []byte   // nil: it is to be removed
	Aside   bool     // it is no message, so that it does not count as the newest one
	Sent    bool     // no publish: Usage.Sent is at least At
	Trimmed bool     // no publish: Usage.Trimmed is at least At
	Hidden  bool     // the publish is copied from an archive in which only rules may read it
	Interim bool     `msgpack:",omitempty"` // the publish is stored only for rules, but may follow visible ones; see Usage.Interim

	// These are not part of a backup.
	Rule        uint64 `msgpack:"-"` // with Sent: only this rule has reached At; see Usage.Ahead
	Dropped     bool   `msgpack:"-"` // no publish: those up to At no longer wait for rules
	InitialSent Serial `msgpack:"-"` // becomes Usage.Sent if that is zero
	ClearsSent  bool   `msgpack:"-"` // no rule delivers the publish, so Usage.Sent becomes zero
	// Reserve, if it is not zero, makes the publish volatile: it is confirmed without a sync, and a crash before the next sync can lose it.
	// If the publish is after Store.Newest, it is synced nevertheless, and raises that to Reserve for the publishes that follow.
	Reserve Serial `msgpack:"-"`
}

// op is something to be written.
type op struct {
	channel  Channel
	keep     Keep
	entries  []Entry
	erase    Serial // if not zero, remove the channel unless it has a later publish
	salvaged bool   // keep applies only to a new channel, and publishes that were removed meanwhile stay removed
	mark     string
	value    []byte
	size     int64
	done     func(error)
}

// Write keeps publishes of a channel. A publish that is there already is replaced. done is called by the goroutine that writes, in the
// order of the calls to Write; it may be nil. The publishes can be read then, and are on disk with all earlier ones unless they are volatile.
// The entries are the archive's from now on.
func (s *Store) Write(c Channel, keep Keep, entries []Entry, done func(error)) error {
	return s.enqueue(op{channel: c, keep: keep, entries: entries, done: done})
}

// Erase removes everything of a channel.
func (s *Store) Erase(c Channel, done func(error)) error {
	return s.enqueue(op{channel: c, erase: last, done: done})
}

// EraseUnlessAfter removes everything of a channel, unless the channel has a publish after a serial.
func (s *Store) EraseUnlessAfter(c Channel, newest Serial, done func(error)) error {
	return s.enqueue(op{channel: c, erase: later(newest, Serial{N: 1}), done: done})
}

// Sync returns when everything that was written before is on disk.
func (s *Store) Sync(ctx context.Context) error { return s.await(ctx, op{mark: "flushed"}) } // there is no such mark

// await returns when an op is on disk.
func (s *Store) await(ctx context.Context, o op) error {
	done := make(chan error, 1)
	o.done = func(err error) { done <- err }
	if err := s.enqueue(o); err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// SetMark keeps a small value under a name; nil removes it. It is on disk no sooner than what was written before.
func (s *Store) SetMark(name string, value []byte, done func(error)) error {
	return s.enqueue(op{mark: name, value: value, done: done})
}

// isLazy reports whether an op only advances Usage.Sent. It then shares the next commit, or waits for Options.Every.
func (o *op) isLazy() bool { return o.done == nil && len(o.entries) == 1 && o.entries[0].Sent }

// opCost is what an op takes beside its data.
const opCost = 256

func (s *Store) enqueue(o op) error {
	o.size = opCost
	for i := range o.entries {
		o.size += int64(len(o.entries[i].Data)) + opCost/4
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return ErrClosed
	case s.waiting > 0 && s.waiting+o.size > s.opt.Queue:
		return ErrBusy
	}
	s.queue = append(s.queue, o)
	s.waiting += o.size
	if !o.isLazy() {
		s.wake.Raise()
	}
	return nil
}

// writer is the one goroutine that writes.
type writer struct {
	*Store
	*engine
	batch   *pebble.Batch
	rows    map[string]*row // of channels that were written to lately, by their key
	touched map[*row]struct{}
	sums    map[string]Usage // changes of groups in this batch
	over    []*row           // have more than they may
	spare   []op             // empty; becomes the queue when that is taken
	next    uint64           // number of the next new channel
	numbers bool             // next has changed
	nextDue int64            // time at which is looked for what is too old
	horizon int64            // Options.horizonMs when the batch began

	committed commitRow // as it will be when the batch is written
	watermark watermark
	markSums  map[string]uint64  // the markDigest of each mark
	discarded map[uint64]keySpan // what this batch deletes, by channel number
	runs      runTracker
	unindexed unindexed

	newest   Serial // of all publishes
	reserved bool   // newestMark may be above newest

	backfillFrom uint64 // the lowest number of a channel whose row may lack its overhead; 0 if there is none
}

func newWriter(s *Store, e *engine) *writer {
	return &writer{
		Store: s, engine: e, rows: map[string]*row{}, touched: map[*row]struct{}{}, markSums: map[string]uint64{}, discarded: map[uint64]keySpan{},
		runs: runTracker{open: map[uint64]*pendingRun{}},
	}
}

// row is a channel as it will be when the batch is written.
type row struct {
	state
	key    []byte
	number uint64
	stored bool   // its rows are there
	last   Serial // no publish behind it is there
	summed uint64 // its digest as it is included in the checksum of the commit
	// What reads do not see before the batch is written:
	fresh []sized // publishes that it writes
	gone  Serial  // it removes those up to here

	dropped Serial // see Entry.Dropped
	thinned int64  // how many were left when it was within its bounds, or thinned out
	excess  excess

	storedNotes notes
}

// sized is a publish and what it takes; 0: it was removed.
type sized struct {
	at      Serial
	size    int64
	message bool
	weight  weight
}

// rowsMax is of how many channels the writer knows without reading.
const rowsMax = 1 << 15

// bytesMax is how much goes into one commit, so that the first of many waits no longer than it must.
const bytesMax = 4 << 20

// runWriters writes until the archive is closed, and replaces the database whenever it is damaged.
func runWriters(s *Store, w *writer) error {
	for {
		unwritten, damaged := w.run()
		if err := w.close(); !damaged {
			return err
		}
		s.mu.Lock()
		marks := maps.Clone(s.marks)
		s.mu.Unlock()
		var err error
		if w, err = replaceDatabase(s, marks); err != nil {
			err = fmt.Errorf("replacing the damaged message store in %s: %w", s.opt.Dir, err)
			s.opt.Fatal(err)
			return err
		}
		s.mu.Lock()
		s.queue = append(unwritten, s.queue...)
		for i := range unwritten {
			s.waiting += unwritten[i].size
		}
		s.mu.Unlock()
	}
}

// run writes until the archive is closed or the database is damaged. It returns the ops that the damage kept it from writing.
func (w *writer) run() (unwritten []op, damaged bool) {
	tick := time.NewTicker(w.opt.Every)
	defer tick.Stop()
	for quiet := false; ; {
		ops, closed := w.take()
		if w.life.Err() != nil {
			return ops, true
		}
		w.indexRuns(closed && len(ops) == 0)
		w.indexPages(closed && len(ops) == 0)
		if closed && len(ops) == 0 {
			w.releaseReserve()
			return nil, false
		}
		late := w.nextDue <= w.opt.Now()
		if len(ops) == 0 && len(w.over) == 0 && !late && !w.backfillDue() {
			select {
			case <-w.wake:
			case <-tick.C:
				if w.watermark.write(); quiet {
					w.watermark.sync()
				}
				quiet = true
			}
			continue
		}
		quiet = false
		w.commitBegan.Store(new(time.Now()))
		err := w.commit(ops, late)
		w.commitBegan.Store(nil)
		if err != nil && (isCorruption(err) || w.life.Err() != nil) {
			w.reportDamage(w.engine, err)
			return ops, true
		}
		w.trimsDue.Store(w.nextDue <= w.opt.Now())
		for i := range ops {
			if ops[i].done != nil {
				ops[i].done(err)
			}
		}
		w.recycle(ops)
	}
}

// close waits for the readers of the database, and closes it.
func (w *writer) close() error {
	w.mu.Lock()
	if w.current == w.engine {
		w.end(ErrClosed)
	}
	w.mu.Unlock()
	w.users.Wait()
	if w.watermark.file != nil {
		w.watermark.close()
	}
	return pebbleDB(w.engine).Close()
}

// take is what is to be written next.
func (w *writer) take() (ops []op, closed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) == 0 {
		return nil, w.closed
	}
	size, n := int64(0), 0
	for n < len(w.queue) && size < bytesMax {
		size += w.queue[n].size
		n++
	}
	if n == len(w.queue) {
		ops, w.queue, w.spare = w.queue, w.spare, nil
	} else {
		ops, w.queue = w.queue[:n:n], w.queue[n:]
	}
	w.waiting -= size
	return ops, w.closed
}

// maxSpareOps bounds the capacity that is kept for the queue.
const maxSpareOps = 1024

// recycle keeps the memory of written ops for the queue, which would otherwise grow from nothing for each commit.
func (w *writer) recycle(ops []op) {
	if cap(ops) <= maxSpareOps {
		clear(ops)
		w.spare = ops[:0]
	}
}

// commit writes ops and removes what is too old or too much.
func (w *writer) commit(ops []op, late bool) error {
	w.batch, w.sums = pebbleDB(w.engine).NewBatch(), map[string]Usage{}
	clear(w.touched)
	clear(w.discarded)
	w.horizon = w.opt.horizonMs()
	before := w.committed
	ops = w.withNewest(ops)
	err := w.fill(ops, late)
	if err == nil {
		err = w.writeBatch(needsSync(ops))
	} else {
		_ = w.batch.Close() // it was not written
	}
	if err != nil {
		clear(w.rows) // they say what was to be
		w.recountExcess()
		w.committed = before
		return fmt.Errorf("writing to the message store: %w", err)
	}
	if len(w.discarded) > 0 {
		w.garbage.add(w.discarded)
	}
	w.mu.Lock()
	for i := range ops {
		if o := &ops[i]; o.value != nil {
			w.marks[o.mark] = o.value
		} else if o.mark != "" {
			delete(w.marks, o.mark)
		}
	}
	for key, u := range w.sums {
		if w.groups[key] = u; u.Channels == 0 {
			delete(w.groups, key)
		}
	}
	w.mu.Unlock()
	for r := range w.touched {
		r.fresh, r.gone = nil, Serial{}
		if !r.stored {
			delete(w.rows, string(r.key))
		}
	}
	for key := range w.rows {
		if len(w.rows) <= rowsMax {
			break
		}
		delete(w.rows, key)
	}
	return nil
}

// writeBatch numbers the batch and writes it. With sync, it makes that batch and all earlier ones durable.
func (w *writer) writeBatch(sync bool) error {
	if w.batch.Empty() {
		return w.batch.Close()
	}
	w.walTurn <- struct{}{}
	defer w.walTurn.release()
	w.committed.number++
	if err := cmp.Or(w.batch.Set([]byte{rowCommit}, w.committed.encode(), nil), w.batch.Commit(&pebble.WriteOptions{Sync: sync})); err != nil {
		return err
	}
	if sync {
		w.watermark.advance(w.committed.number)
	}
	return w.batch.Close()
}

// discard notes that the batch deletes or replaces publishes from one serial to another.
func (w *writer) discard(r *row, from, to Serial, bytes int64) {
	span := w.discarded[r.number]
	span.merge(keySpan{entryKey(r.number, from), entryKey(r.number, to), bytes})
	w.discarded[r.number] = span
}

func (w *writer) setMark(name string, value []byte) error {
	w.committed.checksum -= w.markSums[name]
	delete(w.markSums, name)
	if value != nil {
		w.markSums[name] = markDigest(name, value)
		w.committed.checksum += w.markSums[name]
	}
	w.numbers = w.numbers || name == damageMark // the format row depends on it
	return w.put(markKey(name), value, value == nil)
}

func (w *writer) fill(ops []op, late bool) error {
	// What is removed is found by reading, which does not see this batch: so it comes first.
	over := w.over
	w.over = nil
	for _, r := range over {
		if r.stored {
			w.rows[string(r.key)] = r // removeOld may come to it as well
		}
	}
	if err := w.backfill(); err != nil {
		return err
	}
	if late {
		if err := w.removeOld(); err != nil {
			return err
		}
	}
	for _, r := range over {
		if err := w.trim(r); err != nil {
			return err
		}
	}
	for i := range ops {
		if err := w.apply(&ops[i]); err != nil {
			return err
		}
	}
	for r := range w.touched {
		if err := w.store(r); err != nil {
			return err
		}
	}
	for key, u := range w.sums {
		if err := w.put([]byte(key), u.encode(), u.Channels == 0); err != nil {
			return err
		}
	}
	if w.numbers {
		w.numbers = false
		version := byte(format)
		if _, damaged := w.markSums[damageMark]; damaged {
			version = formatDamaged
		}
		return w.batch.Set([]byte{rowFormat}, binary.BigEndian.AppendUint64([]byte{version}, w.next), nil)
	}
	return nil
}

func (w *writer) put(key, value []byte, remove bool) error {
	if remove {
		return w.batch.Delete(key, nil)
	}
	return w.batch.Set(key, value, nil)
}

func (w *writer) apply(o *op) error {
	if o.mark != "" {
		return w.setMark(o.mark, o.value)
	}
	if o.isLazy() && w.rows[string(channelKey(o.channel))] == nil {
		if _, found, err := w.number(o.channel); err != nil || !found {
			return err // a channel without publishes has no row, and needs no commit
		}
	}
	r, err := w.row(o.channel, o.keep)
	if err != nil {
		return err
	}
	if o.erase != (Serial{}) {
		if o.erase.Less(r.last) {
			return nil
		}
		return w.erase(r)
	}
	w.lateRemovals.apply(o, w.Damage())
	if w.opt.Filter != nil {
		w.opt.Filter(o.channel, o.entries)
	}
	if len(o.entries) > 0 && !w.Store.stored.Load() {
		w.Store.stored.Store(true)
	}
	if r.keep != o.keep && !o.salvaged {
		if err := w.regroup(r, o.keep); err != nil {
			return err
		}
	}
	for i := range o.entries {
		if err := w.entry(r, &o.entries[i]); err != nil {
			return err
		}
	}
	if r.exceedsLimits() || r.keep.Last > 0 && r.hasGrown(r.Count) {
		w.isOver(r)
	}
	return nil
}

func (w *writer) isOver(r *row) {
	if !slices.Contains(w.over, r) {
		w.over = append(w.over, r)
	}
}

// row finds a channel's state.
func (w *writer) row(c Channel, keep Keep) (*row, error) {
	key := channelKey(c)
	r := w.rows[string(key)]
	if r != nil {
		w.touched[r] = struct{}{}
		return r, nil
	}
	number, found, err := w.number(c)
	if err != nil {
		return nil, err
	}
	r = &row{key: key, number: number}
	if found {
		if err := w.loadRow(r); err != nil {
			return nil, err
		}
	} else {
		r.number, r.keep = w.next, keep
		r.appends, r.others, r.overhead = noneCounted, noneCounted, noneCounted
		w.next++
		w.numbers = true
	}
	w.rows[string(key)] = r
	w.touched[r] = struct{}{}
	return r, nil
}

// loadRow reads what there is of a channel that has a number.
func (w *writer) loadRow(r *row) error {
	st, found, err := w.engine.state(r.number)
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%w: channel %d has no state", errKey, r.number)
	}
	r.state, r.stored, r.summed = st, true, st.Digest
	r.excess, r.storedNotes = w.held[r.number].excess, st.notes()
	iter, err := pebbleDB(w.engine).NewIter(rangeBounds(Range{}, r.number))
	if err != nil {
		return err
	}
	if iter.Last() {
		r.last = serialAt(iter.Key()[9:])
	}
	return iter.Close()
}

// sum is where the usage of a channel is added up.
func (w *writer) sum(r *row, v Usage, sign int64) {
	app, _, err := cutText(r.key[9:])
	if err != nil {
		return // made by channelKey
	}
	key := string(groupKey(app, r.keep.Group))
	u, begun := w.sums[key]
	if !begun {
		w.mu.Lock()
		u = w.groups[key]
		w.mu.Unlock()
	}
	u.add(v, sign)
	w.sums[key] = u
}

// regroup changes what a channel keeps.
func (w *writer) regroup(r *row, keep Keep) (err error) {
	previousAge := w.opt.ageLimit(&r.keep)
	if r.stored && keep.Group != r.keep.Group {
		if r.keep.Group == BacklogGroup {
			if err := w.hideBacklog(r); err != nil {
				return err
			}
		}
		w.sum(r, r.Usage, -1)
		r.keep.Group = keep.Group
		w.sum(r, r.Usage, 1)
	}
	if (previousAge != w.opt.ageLimit(&keep) || r.keep.Last != keep.Last || w.isHeld(r)) && r.stored {
		w.due(r, max(w.opt.Now(), 1))
	}
	if r.keep.Last == 0 && keep.Last > 0 {
		r.newest, err = w.newestBefore(r, last)
	}
	r.keep, r.excess = keep, excess{}
	return err
}

// entry writes one publish, in place of what is at its serial.
func (w *writer) entry(r *row, e *Entry) error {
	switch { // of a channel without messages nothing is written
	case e.Sent && e.Rule != 0:
		r.Ahead = r.Ahead.with(e.Rule, e.At).after(r.Sent)
		return nil
	case e.Sent:
		w.advanceSent(r, e.At)
		return nil
	case e.Dropped:
		if r.stored {
			r.dropped = later(r.dropped, e.At)
			w.due(r, max(w.opt.Now(), 1))
		}
		return nil
	case e.Trimmed:
		r.Trimmed = later(r.Trimmed, e.At)
		return nil
	}
	if e.ClearsSent {
		r.Sent, r.Ahead = Serial{}, ""
		if w.isHeld(r) {
			w.due(r, max(w.opt.Now(), 1))
		}
	} else if r.Sent == (Serial{}) {
		r.Sent = e.InitialSent
	}
	key := entryKey(r.number, e.At)
	var u Usage
	if !r.last.Less(e.At) {
		old, err := w.existing(r, e.At, key)
		if err := errors.Join(err, w.removeRuns(r, e.At, e.At), w.invalidatePages(r, e, old)); err != nil {
			return err
		}
		r.noteClass(old.weight, e.At, -1)
		if was := old.size; was > 0 {
			u = Usage{Count: -1, Bytes: -was}
			r.Digest -= digest(e.At, was)
			r.excess.note(e.At, was, old.weight, -1)
			w.discard(r, e.At, e.At, was)
		}
	}
	if e.Data == nil {
		if err := w.batch.Delete(key, nil); err != nil {
			return err
		}
		r.fresh = append(r.fresh, sized{at: e.At})
		if r.keep.Last > 0 && e.At == r.newest {
			var err error
			if r.newest, err = w.newestBefore(r, e.At); err != nil {
				return err
			}
		}
	} else {
		if isNew := u.Count == 0; isNew {
			if err := errors.Join(w.adjustHidden(r, e), w.adjustInterim(r, e)); err != nil {
				return err
			}
		}
		if err := w.batch.Set(key, e.Data, nil); err != nil {
			return err
		}
		size := int64(len(key) + len(e.Data))
		u.add(Usage{Count: 1, Bytes: size}, 1)
		r.Digest += digest(e.At, size)
		message := len(e.Of) == 0 && !e.Aside
		of := w.opt.weigh(e.Data)
		appends := of.class == classAppend
		if appends {
			r.changes = true
		}
		r.noteClass(of, e.At, 1)
		r.excess.note(e.At, size, of, 1)
		w.runs.note(r.number, e, appends && w.opt.Appends.Merge != nil && !w.opt.Provisional())
		w.notePages(r, e, of.class)
		r.fresh = append(r.fresh, sized{e.At, size, message, of})
		if r.last.Less(e.At) {
			r.last = e.At
		}
		if r.keep.Last > 0 && message && r.newest.Less(e.At) {
			if r.newest != (Serial{}) && r.keep.Age > 0 && e.At.Ms-r.newest.Ms > r.keep.Age.Milliseconds() {
				w.isOver(r) // the one before was kept for being the newest only
			}
			r.newest = e.At
		}
	}
	for _, of := range e.Of {
		r.changes = true
		if err := w.put(changeKey(r.number, of, e.At), nil, e.Data == nil); err != nil {
			return err
		}
	}
	if !r.stored && u.Count > 0 {
		r.stored, r.Channels, u.Channels = true, 1, 1
		if err := w.name(r); err != nil {
			return err
		}
	}
	r.Count += u.Count
	r.Bytes += u.Bytes
	w.sum(r, u, 1)
	if r.keep.Age == 0 || e.Data == nil {
		return nil
	}
	if due := w.timeOfNew(e) + w.ageMs(r); r.dueMs == 0 || due < r.dueMs {
		w.due(r, due)
	}
	return nil
}

// existing describes the publish at a serial. Its size is 0 if there is none.
func (w *writer) existing(r *row, at Serial, key []byte) (sized, error) {
	for i := len(r.fresh) - 1; i >= 0; i-- {
		if r.fresh[i].at == at {
			return r.fresh[i], nil
		}
	}
	if !r.gone.Less(at) {
		return sized{}, nil
	}
	b, found, err := w.get(key)
	if err != nil || !found {
		return sized{}, err
	}
	return sized{size: int64(len(key) + len(b)), weight: w.opt.weigh(b)}, nil
}

// name writes the rows of a new channel that do not change.
func (w *writer) name(r *row) error {
	if err := w.batch.Set(r.key, binary.BigEndian.AppendUint64(nil, r.number), nil); err != nil {
		return err
	}
	return w.batch.Set(numberKey(rowName, r.number), r.key, nil)
}

// store writes the state of a channel, or removes its rows when nothing is left.
func (w *writer) store(r *row) error {
	if err := w.storeNotes(r); err != nil {
		return err
	}
	key := numberKey(rowState, r.number)
	overhead := w.settleOverhead(r)
	w.setHeld(r, w.isHeld(r))
	w.committed.checksum -= r.summed
	if r.summed = 0; r.Count > 0 {
		r.summed = r.Digest
		w.committed.checksum += r.summed
		st := r.state
		st.overhead = overhead
		if w.opt.Provisional() {
			st.appends, st.others = classCount{}, classCount{}
		}
		return w.batch.Set(key, st.encode(), nil)
	}
	if !r.stored {
		return nil
	}
	w.due(r, 0)
	w.sum(r, Usage{Channels: 1}, -1)
	r.stored = false
	return cmp.Or(w.batch.Delete(key, nil), w.batch.Delete(r.key, nil), w.batch.Delete(numberKey(rowName, r.number), nil))
}

// loadRows reads the rows that are kept in memory, and computes the checksum of the database.
func (w *writer) loadRows() (marks map[string][]byte, groups map[string]Usage, err error) {
	if err := w.loadFormat(); err != nil {
		return nil, nil, err
	}
	commit, _, err := w.get([]byte{rowCommit})
	w.committed.number = decodeCommit(commit).number
	marks, groups = map[string][]byte{}, map[string]Usage{}
	return marks, groups, errors.Join(err, w.findNotes(),
		w.each(rowGroup, func(key, value []byte) (err error) {
			groups[string(key)], err = decodeUsage(value)
			return err
		}),
		w.each(rowMark, func(key, value []byte) error {
			name := string(key[1:])
			marks[name], w.markSums[name] = append([]byte{}, value...), markDigest(name, value)
			w.committed.checksum += w.markSums[name]
			return nil
		}),
		w.each(rowState, func(key, value []byte) error {
			st, err := decodeState(value)
			w.committed.checksum += st.Digest
			if !st.overhead.complete() {
				w.noteMissingOverhead(numberOf(key))
			}
			return err
		}),
	)
}

func (w *writer) loadFormat() error {
	b, found, err := w.get([]byte{rowFormat})
	switch {
	case err != nil:
		return err
	case !found:
		w.next, w.numbers = 1, true
		return nil
	case len(b) != 9:
		return errKey
	case b[0] != format && b[0] != formatDamaged:
		return fmt.Errorf("it has format %d, and this version reads %d: %w", b[0], format, errFormat)
	}
	w.next = binary.BigEndian.Uint64(b[1:])
	return nil
}
