package link

import (
	"maps"
	"slices"

	"innkeeper/cluster/protocol"
)

// RefusedAsOlder lists the nodes that were refused because of their version and have no connection now, ordered by ID.
func (l *Manager) RefusedAsOlder() (nodes []protocol.Node) {
	levels := map[string]int{}
	l.mu.Lock()
	for peer, level := range l.older {
		levels[peer.Node] = max(levels[peer.Node], level)
	}
	l.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(levels)) {
		if l.PeerLevel(node) == 0 {
			nodes = append(nodes, protocol.Node{ID: node, Level: levels[node]})
		}
	}
	return nodes
}
