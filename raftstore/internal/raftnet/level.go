package raftnet

import (
	"fmt"
	"io"
	"log/slog"
	"sync"

	"innkeeper/cluster/wire"
)

// streamLevels keeps Raft of nodes apart that do not understand each other.
type streamLevels struct {
	mine    int
	inForce func() int
	linked  func(node string) int
	log     *slog.Logger
	theirs  sync.Once // logs that another node is too old
	ours    sync.Once // logs that this node is
}

// greeting begins a connection to a node that understands at least level.
func (l *streamLevels) greeting(node string) (b []byte, level int) {
	force := l.inForce()
	return append(wire.AppendBytes([]byte{streamVersion}, node), byte(l.mine), byte(force)), force
}

// checkLevel reads the levels of a greeting and refuses a connection over which nodes would not understand each other.
func (c *streamConn) checkLevel() error {
	l := &c.stream.levels
	var b [2]byte
	if _, err := io.ReadFull(c.Conn, b[:]); err != nil {
		return err
	}
	theirs, force := int(b[0]), int(b[1])
	c.stream.mu.Lock()
	c.level = theirs
	c.stream.mu.Unlock()
	// The level is read after it is noted: CloseOlder misses no connection that passes here.
	if now := l.inForce(); theirs < now {
		l.theirs.Do(func() {
			l.log.Warn("refused a Raft connection from a node whose version is below the cluster's feature level; upgrade that node",
				"from", c.RemoteAddr(), "level", int(theirs), "needed", int(now))
		})
		return fmt.Errorf("the connecting node supports feature level %d, but the cluster uses %d", theirs, now)
	}
	if force > l.mine {
		l.ours.Do(func() {
			l.log.Error("this version is below the cluster's feature level; upgrade this node", "level", int(l.mine), "needed", int(force))
		})
		return fmt.Errorf("the cluster uses feature level %d, but this node supports only %d", force, l.mine)
	}
	return nil
}

// CloseOlder closes the connections to nodes that may not support a level. A dialed connection stays if the node has announced the level
// on its link. Between regions, replacing it would interrupt the leader for long enough to lose leases.
func (s *Stream) CloseOlder(level int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		vouched := c.dialed != "" && s.levels.linked(c.dialed) >= level
		if c.level != 0 && c.level < level && !vouched {
			c.Conn.Close()
		}
	}
}
