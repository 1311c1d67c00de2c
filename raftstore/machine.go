package raftstore

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/observe"
	"innkeeper/raftstore/workers"
)

// machine adapts the state machine to Raft, and guards it with a lock. Raft calls it from one goroutine. Readers hold the lock only while
// they take an immutable view.
type machine struct {
	level     Level             // commands above it are unknown
	onFatal   func(*FatalError) // an entry cannot be applied; called without mu
	onApplied func(notes)       // after each batch or restore, from raft's goroutine; must not block
	observed  *observe.Observation

	view     atomic.Pointer[View]
	halted   atomic.Bool   // applies nothing any more
	applying atomic.Bool   // ApplyBatch is running
	term     atomic.Uint64 // of the last entry that was applied and delivered to the observer

	wakeRules atomic.Pointer[workers.WakeRules]

	wakeRulesChanged signal
	delays           delayIndex

	mu      sync.Mutex
	state   *fsm.State   // guarded by mu
	highest fsm.LevelRow // guarded by mu; the highest level that state has had, which a log of 0.6 or earlier can lower again

	jobWatches jobWatches // guarded by mu
}

// notes describe what a batch of entries has changed.
type notes struct {
	index     uint64   // of the last entry
	placement bool     // members, table or cluster id
	servers   bool     // the Raft configuration
	tables    bool     // a row of a table
	events    uint64   // number of new events
	apps      []string // that have new events
	restored  bool     // the whole state was replaced
	jobs      bool     // the state of a job
	entries   uint64
	bytes     uint64
	sessions  []uint64 // workers whose assignments changed
}

func newMachine(onFatal func(*FatalError), onApplied func(notes)) *machine {
	m := &machine{level: LevelNewest, onFatal: onFatal, onApplied: onApplied, state: fsm.New()}
	m.state.ObserveJobs(&m.jobWatches)
	m.publish()
	return m
}

// Apply applies one entry.
func (m *machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies committed entries in order, and returns their results. The Encode functions of package fsm document their types.
func (m *machine) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	if m.halted.Load() {
		for i := range results {
			results[i] = ErrClosed
		}
		return results
	}
	m.applying.Store(true)
	defer m.applying.Store(false)
	var n notes
	var fatal error
	m.mu.Lock()
	before := m.state.Events().LastSeq()
	for i, l := range logs {
		if fatal != nil {
			results[i] = ErrClosed
			continue
		}
		if l.Type == raft.LogCommand {
			result, placed, err := m.apply(l.Data)
			if err != nil {
				m.halted.Store(true)
				fatal = fmt.Errorf("entry %d: %w", l.Index, err)
				results[i] = ErrClosed
				continue
			}
			results[i] = result
			n.placement = n.placement || placed
			if _, tabled := result.(fsm.TableResult); tabled {
				n.tables = true
				m.noteLevel()
				m.observed.Capture(m.state.Tables())
			}
			n.entries++
			n.bytes += uint64(len(l.Data))
		}
		n.servers = n.servers || l.Type == raft.LogConfiguration
		m.state.SetIndex(l.Index)
		n.index = l.Index
	}
	n.events = m.state.Events().LastSeq() - before
	n.apps, n.sessions = m.state.TakeChanges()
	n.jobs = m.jobWatches.changed
	watches := m.jobWatches.take()
	m.publish()
	m.mu.Unlock()
	m.observed.Deliver()
	notifyJobWatches(watches)
	if fatal != nil {
		m.onFatal(&FatalError{Kind: FatalCommand, Cause: fatal})
	} else {
		m.term.Store(logs[len(logs)-1].Term)
	}
	m.onApplied(n)
	return results
}

// apply applies a command, unless its feature level is above that of this node.
func (m *machine) apply(b []byte) (result any, placed bool, err error) {
	if fsm.CommandLevel(b) > int(m.level) {
		return nil, false, fmt.Errorf("unknown command %d", b[0])
	}
	return m.state.Apply(b)
}

// noteLevel updates highest. The caller holds mu.
func (m *machine) noteLevel() {
	if level := m.state.Tables().Level(); level.Level > m.highest.Level {
		m.highest = level
	}
}

// publish updates the View. The caller holds mu.
func (m *machine) publish() {
	m.noteLevel()
	cluster, level := m.state.Cluster(), m.highest
	if rules := m.state.Workers().WakeRules(); m.wakeRules.Swap(rules) != rules {
		m.wakeRulesChanged.fire()
	}
	m.delays.update(m.state.Workers(), m.jobWatches.delays)
	m.jobWatches.delays = nil
	m.view.Store(&View{
		Index: m.state.Index(), ClusterID: cluster.ID, Members: cluster.Members, Table: cluster.Table, ColdMs: cluster.ColdMs,
		LastSeq: m.state.Events().LastSeq(), Level: Level(level.Level), LevelRelease: level.Release,
	})
}

func (m *machine) replace(state *fsm.State) {
	m.mu.Lock()
	m.state = state
	m.observed.Capture(state.Tables())
	state.ObserveJobs(&m.jobWatches)
	m.jobWatches.allChanged()
	m.jobWatches.delays = m.delays.channels()
	state.Workers().ReportDelays()
	watches := m.jobWatches.take()
	m.publish()
	m.mu.Unlock()
	m.observed.Deliver()
	notifyJobWatches(watches)
}

// locked calls read while the state of a store cannot change. It blocks the state machine, so read must be brief.
func locked[T any](s *Store, read func(*fsm.State) T) T {
	s.machine.mu.Lock()
	defer s.machine.mu.Unlock()
	return read(s.machine.state)
}

// Snapshot implements raft.FSM.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.halted.Load() {
		return nil, ErrClosed
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return raftSnapshot{m.state.Snapshot()}, nil
}

// Restore replaces the state with a snapshot. If it fails, the state is unchanged.
func (m *machine) Restore(r io.ReadCloser) error {
	defer r.Close()
	s, err := fsm.Load(r)
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	m.replace(s)
	m.onApplied(notes{placement: true, tables: true, events: 1, restored: true})
	return nil
}

// raftSnapshot implements raft.FSMSnapshot.
type raftSnapshot struct{ *fsm.Snapshot }

// Persist runs concurrently with Apply.
func (s raftSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.Encode(sink, nil); err != nil {
		return err
	}
	return sink.Close()
}

func (raftSnapshot) Release() {}
