//go:build unix

package subprocess

import (
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// process is a row of the system's process table.
type process struct {
	pid, parent, group int
	started            uint64 // distinguishes processes with the same ID
	tag                uint64
}

// table is an indexed snapshot of the system's process table.
type table struct {
	byPID             map[int]process
	byParent, byGroup map[int][]process
	byTag             map[uint64][]process
}

func newTable(all []process) *table {
	t := &table{map[int]process{}, map[int][]process{}, map[int][]process{}, map[uint64][]process{}}
	for _, p := range all {
		t.byPID[p.pid] = p
		t.byParent[p.parent] = append(t.byParent[p.parent], p)
		t.byGroup[p.group] = append(t.byGroup[p.group], p)
		t.byTag[p.tag] = append(t.byTag[p.tag], p)
	}
	return t
}

// scanner lets concurrent callers share a snapshot, so that stopping all commands does not read the table once for each.
type scanner struct {
	mu    sync.Mutex
	began time.Time
	last  *table
}

// scan returns a snapshot that was begun after the call.
func (s *scanner) scan() *table {
	called := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.began.After(called) {
		s.began = time.Now()
		s.last = newTable(listProcesses(os.Getpid()))
	}
	return s.last
}

// tree is a command and its descendants.
type tree struct {
	group int // 0 once the group is empty, because its ID can then be reused
	tag   uint64
	known map[int]process // the members in the previous snapshot
}

// update finds the members in a snapshot: the processes with the group or the tag, earlier members, and all their descendants.
func (t *tree) update(in *table) {
	queue := slices.Clone(in.byTag[t.tag])
	if t.group != 0 {
		queue = append(queue, in.byGroup[t.group]...)
	}
	for pid, old := range t.known {
		if p, ok := in.byPID[pid]; ok && p.started == old.started {
			queue = append(queue, p)
		}
	}
	t.known = map[int]process{}
	for ; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		if _, seen := t.known[p.pid]; !seen {
			t.known[p.pid] = p
			queue = append(queue, in.byParent[p.pid]...)
		}
	}
}

// signal sends a signal to the group and to the members outside it. It reports whether the snapshot has any members.
// SIGCONT follows SIGTERM, which a suspended process could not handle.
func (t *tree) signal(in *table, signal syscall.Signal) bool {
	t.update(in)
	t.kill(signal)
	if signal == syscall.SIGTERM {
		t.kill(syscall.SIGCONT)
	}
	return len(t.known) > 0
}

func (t *tree) kill(signal syscall.Signal) {
	if t.group != 0 {
		syscall.Kill(-t.group, signal)
	}
	for pid := range t.known {
		if group, err := syscall.Getpgid(pid); err == nil && group != t.group {
			syscall.Kill(pid, signal)
		}
	}
}

// ended reports whether all members have exited.
func (t *tree) ended(s *scanner) bool {
	if t.group != 0 && syscall.Kill(-t.group, 0) == nil {
		return false
	}
	t.group = 0
	for range 2 { // one snapshot misses a daemon that forks and exits while the table is read
		if t.update(s.scan()); len(t.known) > 0 {
			return false
		}
	}
	return true
}
