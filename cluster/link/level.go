package link

import (
	"cmp"
	"fmt"

	"innkeeper/cluster/protocol"
)

// A level says how much of what nodes write and send a node understands. The partition log keeps which is in force and raises it
// (raftstore.Level); links tell it, so that a kind of frame goes only to peers that know it, and a node that is too old for what
// the cluster uses is refused.
//
// The dialer of a link tells its level in the first byte of its hello, where nodes that know of no levels say 0 and read nothing.
// A link stands while both ends have dialed, so each knows the other's.

// levelReleased is what nodes understand that tell no level: all up to version 0.1.
const levelReleased = 1

func levelByte(level int) refusal { return refusal(level - levelReleased) }
func levelOf(b refusal) int       { return int(b) + levelReleased }

// OlderPeerError says that a peer's version does not know a kind of frame. Nothing was sent.
type OlderPeerError struct {
	Node string
	Kind byte
}

func (e *OlderPeerError) Error() string {
	return fmt.Sprintf("node %s runs an older version, which does not support frames of kind %d; upgrade it", e.Node, e.Kind)
}

// Requirement is the feature level that a node needs in order to join.
type Requirement struct {
	Level   int
	Release string // a version that has the level
}

func (p *peerLink) level() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.in == nil {
		return 0
	}
	return p.in.level
}

// checkKind refuses frames that a peer does not know.
func (l *Manager) checkKind(node string, kind byte) error {
	since := l.kinds[kind]
	if since <= protocol.LevelOldest || node == l.me.Node {
		return nil
	}
	if p := l.peer(node); p != nil && p.level() >= since {
		return nil
	}
	return &OlderPeerError{node, kind}
}

// olderMax bounds the nodes that the log has told of.
const olderMax = 1024

// refuseOlder says whether a dialer is too old for what the cluster uses, and tells the log once of each.
func (l *Manager) refuseOlder(from Peer, level int) (Requirement, bool) {
	l.mu.Lock()
	open := l.open
	l.mu.Unlock()
	if !open || l.needs == nil {
		return Requirement{}, false
	}
	need := l.needs()
	if level >= need.Level {
		return need, false
	}
	l.mu.Lock()
	first := l.older[from] == 0 && len(l.older) < olderMax
	if first {
		l.older[from] = level
	}
	l.mu.Unlock()
	if first {
		l.log.Warn("refused a node whose version is below the cluster's feature level; upgrade that node", "peer", from.Node, "boot", from.Boot,
			"needed", "innkeeper "+cmp.Or(need.Release, "as on the other nodes"), "level", level, "needed_level", need.Level)
	}
	return need, true
}

// CloseOlder ends the links with nodes that do not understand a level: they are refused when they come again.
func (l *Manager) CloseOlder(level int) {
	for _, p := range *l.peers.Load() {
		if theirs := p.level(); theirs != 0 && theirs < level {
			p.reset()
		}
	}
}

// PeerLevel returns the feature level of another node, or 0 while there is no connection from it.
func (l *Manager) PeerLevel(node string) int {
	if p := l.peer(node); p != nil {
		return p.level()
	}
	return 0
}

// Understands reports whether a node supports a kind of frame.
func (l *Manager) Understands(node string, kind byte) bool { return l.checkKind(node, kind) == nil }
