package node

import (
	"cmp"
	"os"

	"innkeeper/cmd/internal/version"
)

// releaseMax bounds the version that a node announces: it is stored like an ID.
const releaseMax = 64

// release is the version that this node announces.
func (n *Node) release() string {
	v := cmp.Or(n.opts.Release, version.Current)
	return v[:min(len(v), releaseMax)]
}

// name returns the name of this node for people.
func (n *Node) name() string {
	host, _ := os.Hostname()
	return cmp.Or(n.cfg.Node.Name, host)
}
