package rules

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/clock"
)

// setBackKey is the only entry of the file of a SetBack.
const setBackKey = "to"

// SetBack keeps the time to which the clock has gone back in the data directory, until the partition log has the corrected starts of all rules.
// A node acknowledges publishes meanwhile, and after a crash nothing else would tell from when on. It is safe for concurrent use.
type SetBack struct {
	clock    *clock.Clock
	wake     wakeup.Signal
	latestMs atomic.Int64 // no rule has a later start

	mu    sync.Mutex // a leaf lock
	file  *localFile[int64]
	fact  SetBackFact
	notes int // it is 0 if there is no file
}

// SetBackFact is a step of the clock that the partition log may not reflect yet.
type SetBackFact struct {
	ToMs      int64 // or 0
	Inherited bool  // an earlier process has seen it
}

// LoadSetBack reads what an earlier process has left. Without a directory, nothing is stored.
func LoadSetBack(dir string, c *clock.Clock, logger *slog.Logger) *SetBack {
	s := &SetBack{clock: c, wake: wakeup.New(), file: loadLocalFile[int64](dir, "clock-set-back", logger)}
	if ms := s.file.entries[setBackKey]; ms != 0 {
		s.fact, s.notes = SetBackFact{ToMs: ms, Inherited: true}, 1
	}
	return s
}

// Precedes reports whether a rule may have a later start.
func (s *SetBack) Precedes(nowMs int64) bool { return nowMs < s.latestMs.Load() }

// Check must receive the time of publishes before they are stored. If the start of a rule is later, it returns when the disk has that time.
func (s *SetBack) Check(nowMs int64) {
	if !s.Precedes(nowMs) {
		return
	}
	if s.clock != nil && !s.clock.Settled() { // only this node's clock may be wrong
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fact.ToMs != 0 && s.fact.ToMs <= nowMs {
		return
	}
	s.fact.ToMs = max(nowMs, 1)
	s.notes++
	s.file.set(setBackKey, s.fact.ToMs, true)
	s.file.store()
	s.wake.Raise()
}

// watch makes Check compare times with another start. Keeper.mu is held.
func (s *SetBack) watch(startMs int64) { s.latestMs.Store(max(s.latestMs.Load(), startMs)) }

func (s *SetBack) read() (fact SetBackFact, notes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fact, s.notes
}

// forget removes the record, unless it has been noted again since a call of read.
func (s *SetBack) forget(notes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.notes == notes {
		s.fact, s.notes = SetBackFact{}, 0
		s.file.set(setBackKey, 0, false)
		s.file.store()
	}
}

// settleSetBack corrects the starts of all apps after the clock has gone back, and then forgets that.
func (k *Keeper) settleSetBack(ctx context.Context) error {
	_, notes := k.cfg.SetBack.read()
	if notes == 0 {
		return nil
	}
	if err := k.awaitSettled(ctx); err != nil {
		return err
	}
	k.redecideAll()
	if err := k.settle(ctx); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.unsettled) > 0 {
		return nil
	}
	var latestMs int64
	for _, s := range k.apps {
		latestMs = max(latestMs, s.memory.starts.latestMs)
	}
	k.cfg.SetBack.latestMs.Store(latestMs)
	k.cfg.SetBack.forget(notes)
	return nil
}

func (k *Keeper) redecideAll() {
	k.redecide(&batch{}, func() []string { return slices.Sorted(maps.Keys(k.apps)) })
}
