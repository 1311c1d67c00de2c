package attribution

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
)

const (
	// writesPerPass bounds one call of Record, so that recording many customers does not delay the meter's commits.
	writesPerPass    = 512
	concurrentWrites = 32
)

// Writer extends the histories while its node leads. It examines only the subjects that may have changed, and all of them once per term.
// It is safe for concurrent use, but calls of Record must not overlap.
type Writer struct {
	Book   *Book
	Source Source

	mu sync.Mutex
	// dirty has the subjects to examine. true means that a write may yet be committed, so that its position has to be taken in any case.
	// nil stands for all subjects.
	dirty map[Subject]bool
}

// Changed notes that Source.Observe may return something new for a subject.
func (w *Writer) Changed(s Subject) { w.mark(s, false) }

func (w *Writer) mark(s Subject, unsure bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dirty != nil {
		w.dirty[s] = w.dirty[s] || unsure
	}
}

// ChangedAll is Changed for every subject. Until the next Record, Changed then costs nothing.
func (w *Writer) ChangedAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dirty = nil
}

// PlanPending reports whether an existing subject has another plan than its history. Any node may call it.
func (w *Writer) PlanPending(s Subject) bool {
	w.Book.Sync()
	now, known := w.Source.Observe(s)
	recorded := ""
	if last := w.Book.History(s).Last(); last.Incarnation == now.Incarnation {
		recorded = last.Plan
	}
	return known && !now.Ended && now.Plan != recorded
}

// Pass configures one call of Record.
type Pass struct {
	// AtMs is the time of the new entries. It must not precede the watermark.
	AtMs int64
	// Backdate starts a new history at the creation of its subject, for a cluster that has usage from before it had histories.
	Backdate bool
	// Redate repeats the last entry of a history that a wrong clock has dated after AtMs, which lowers its times.
	Redate bool
	// Read returns the Reading for a change of an account's plan, or nil. The function may be nil.
	Read func(account meter.Account, atMs int64) *meter.Reading
}

type write struct {
	subject  Subject
	position int
	entry    Entry
}

// Record commits the changes that were noted before the call. done is false if some are left for the next call.
func (w *Writer) Record(ctx context.Context, p Pass) (done bool, err error) {
	w.Book.Sync()
	dirty := w.take(p.AtMs)
	// The apps come first, because they decide whether their accounts exist.
	apps, complete := w.plan(dirty, App, p)
	for _, a := range apps {
		for _, account := range [...]string{a.entry.Account.ID, w.Book.History(a.subject).Last().Account.ID} {
			if s := (Subject{Account, account}); account != "" && !dirty[s] {
				dirty[s] = false
			}
		}
	}
	err = w.commit(ctx, apps, dirty)
	if err == nil {
		accounts, all := w.plan(dirty, Account, p)
		complete, err = complete && all, w.commit(ctx, accounts, dirty)
	}
	for s, unsure := range dirty {
		w.mark(s, unsure)
	}
	return complete && len(dirty) == 0, err
}

// take returns the dirty subjects, and begins a new set.
func (w *Writer) take(nowMs int64) map[Subject]bool {
	w.mu.Lock()
	dirty := w.dirty
	w.dirty = map[Subject]bool{}
	w.mu.Unlock()
	if dirty != nil {
		return dirty
	}
	dirty = map[Subject]bool{}
	for _, s := range w.Book.existing(nowMs) {
		dirty[s] = false
	}
	for app := range w.Source.Apps() {
		dirty[Subject{App, app}] = false
	}
	for account := range w.Source.Accounts("") {
		dirty[Subject{Account, account}] = false
	}
	return dirty
}

// plan returns the entries to write for one kind, and removes the subjects that need none from dirty.
func (w *Writer) plan(dirty map[Subject]bool, kind Kind, p Pass) (writes []write, complete bool) {
	for s, unsure := range dirty {
		if s.Kind != kind {
			continue
		}
		if len(writes) == writesPerPass {
			return writes, false
		}
		r := w.Book.read(s)
		now, known := w.Source.Observe(s)
		if kind == Account && now.Ended && (len(r.history) > 0 || len(w.Book.AppsOf(s.ID)) == 0) {
			known = false // an unused account ID gets no history
		}
		next, needed := r.history.Next(now, known, true)
		needed = needed || p.Redate && r.history.Last().AtMs > p.AtMs
		if !needed && (!unsure || len(r.history) == 0) {
			delete(dirty, s)
			continue
		}
		if next.AtMs = p.AtMs; p.Backdate && len(r.history) == 0 {
			next.AtMs = min(now.AtMs, p.AtMs)
		}
		last := r.history.Last()
		changesPlan := kind == Account && next.Incarnation == last.Incarnation && next.Plan != last.Plan
		if changesPlan && p.Read != nil {
			next.Reading = p.Read(meter.Account{ID: s.ID, Incarnation: next.Incarnation}, next.AtMs)
		}
		writes = append(writes, write{s, r.rows, next})
	}
	return writes, true
}

// commit writes entries, and removes their subjects from dirty. A subject stays there if another leader has taken its position.
func (w *Writer) commit(ctx context.Context, writes []write, dirty map[Subject]bool) error {
	defer w.Book.Sync()
	for some := range slices.Chunk(writes, concurrentWrites) {
		errs := make([]error, len(some))
		var all sync.WaitGroup
		for i, one := range some {
			all.Go(func() {
				value, _ := json.Marshal(one.entry) // plain data
				_, errs[i] = w.Book.log.Put(ctx, tables.Put{Table: Table, Key: one.subject.key(one.position), Value: value, IfAbsent: true})
			})
		}
		all.Wait()
		for i, one := range some {
			switch {
			case errs[i] == nil:
				delete(dirty, one.subject)
			case errors.Is(errs[i], tables.ErrExists):
				dirty[one.subject], errs[i] = false, nil
			default:
				dirty[one.subject] = true
			}
		}
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}
