package outbox

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// failingAfter is how long database errors must last to be reported. A broken connection is replaced sooner.
	failingAfter = 5 * time.Second
	// stallAfter is how long a row may wait. It is twice as long as the takeover from a frozen node.
	stallAfter = 30 * time.Second
	// causesShown limits Stats.Causes.
	causesShown = 3
)

// Stats describe one outbox as this node sees it.
type Stats struct {
	App, ID             string
	Executed, Discarded uint64 // deleted rows
	Errors              uint64 // database errors, and commands that have to be repeated
	Bytes               int64  // reserved for batches
	Failure             string // a database error that has lasted failingAfter, or ""

	OldestID  string // of the oldest row, or "" if the table is empty
	OldestAge time.Duration
	Stalled   bool     // the oldest row has waited for too long
	Causes    []string // of the stall, as far as this node knows them
}

// obstacle is one reason why rows wait.
type obstacle struct {
	kind      obstacleKind
	partition int
}

type obstacleKind int

// The kinds of obstacles, in the order in which they are reported.
const (
	blockedRow obstacleKind = iota
	lockedElsewhere
	noMemory
	unreadableRow
	undeletedRow
	strayRow
	notReady
)

type explanation struct {
	text string
	at   time.Time
}

// monitor collects the Stats of an outbox. It outlives changes of the outbox's settings.
type monitor struct {
	executed, discarded, errors atomic.Uint64
	bytes                       atomic.Int64
	failures                    sync.Map // error texts by *partition

	mu         sync.Mutex
	oldest     string
	age        time.Duration
	observed   time.Time
	observeErr error
	obstacles  map[obstacle]explanation
}

// count records a deleted row.
func (m *monitor) count(discarded bool) {
	if discarded {
		m.discarded.Add(1)
	} else {
		m.executed.Add(1)
	}
}

// observe records a measurement of the table.
func (m *monitor) observe(b bounds, age time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.oldest, m.age, m.observed, m.observeErr = b.first, age, time.Now(), nil
	// Another node may have removed an obstacle since this one last had the lock.
	maps.DeleteFunc(m.obstacles, func(_ obstacle, e explanation) bool { return time.Since(e.at) > stallAfter })
}

func (m *monitor) observeFailure(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observeErr = err
}

// explain records an obstacle. It is reported only if the outbox stalls.
func (m *monitor) explain(o obstacle, text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.obstacles == nil {
		m.obstacles = map[obstacle]explanation{}
	}
	m.obstacles[o] = explanation{text, time.Now()}
}

func (m *monitor) clear(partition int, kinds ...obstacleKind) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, kind := range kinds {
		delete(m.obstacles, obstacle{kind, partition})
	}
}

func (m *monitor) stats() Stats {
	s := Stats{Executed: m.executed.Load(), Discarded: m.discarded.Load(), Errors: m.errors.Load(), Bytes: m.bytes.Load()}
	for _, text := range m.failures.Range {
		s.Failure = max(s.Failure, text.(string)) // the same one in any order
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if silence := time.Since(m.observed); s.Failure == "" && !m.observed.IsZero() && silence > stallAfter {
		s.Failure = fmt.Sprintf("the query for the oldest row has not succeeded for %v", silence.Round(time.Second))
		if m.observeErr != nil {
			s.Failure += ": " + m.observeErr.Error()
		}
	}
	if s.OldestID, s.OldestAge, s.Stalled = m.oldest, m.age, m.age >= stallAfter; s.Stalled {
		order := slices.SortedFunc(maps.Keys(m.obstacles), func(a, b obstacle) int {
			return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.partition, b.partition))
		})
		order = slices.CompactFunc(order, func(a, b obstacle) bool { return a.kind == b.kind })
		for _, o := range order[:min(len(order), causesShown)] {
			s.Causes = append(s.Causes, m.obstacles[o].text)
		}
	}
	return s
}
