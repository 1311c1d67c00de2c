package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"innkeeper/cluster/wire"
)

// A gateway node can outlive the return of all core nodes to old disks. Its versions then belong to a lost history, and no difference can
// repair its mirror. So each request names the mirror's timeline and Raft index, in the form of a table.

const (
	// keyFork is the row of TableVersions that describes the last cmdTimeline.
	keyFork = "fork"
	// originPrefix begins the name of that table.
	originPrefix = "@"
	// MirrorLost is the answer to such a mirror. No page begins with this byte.
	MirrorLost = "\xff"
)

// ErrMirrorLost means that a mirror must be discarded.
var ErrMirrorLost = errors.New("the core nodes have returned to an earlier state")

// fork is the value of keyFork. Timelines are empty before the first cmdTimeline.
type fork struct {
	index              uint64 // of the last entry of the previous timeline
	timeline, previous string
}

func (s *State) fork() (f fork) {
	if row, ok := s.tables.Row(TableVersions, keyFork); ok {
		_, _ = fmt.Sscan(string(row.Value), &f.index, &f.timeline, &f.previous) // the last field may be empty
	}
	return f
}

func (s *State) recordFork(timeline string) TableResult {
	value := fmt.Appendf(nil, "%d %s %s", s.index, timeline, s.fork().timeline)
	return s.tables.change(&TableChange{Put: Put{Table: TableVersions, Key: keyFork, Value: value}, NowMs: s.tables.nowMs})
}

// AppendOrigin adds the position of a complete image to a request that builds on it.
func (m *Image) AppendOrigin(request []byte) []byte {
	return binary.AppendUvarint(wire.AppendBytes(request, originPrefix+m.State().fork().timeline), m.index)
}

// continues reports whether the state is known to have the same history as a mirror.
func (s *State) continues(r MirrorRequest) bool {
	for name, index := range r.tables {
		if timeline, ok := strings.CutPrefix(name, originPrefix); ok && index > 0 {
			f := s.fork()
			return timeline == f.timeline || timeline == f.previous && index <= f.index
		}
	}
	return true
}
