package peers

import (
	"context"

	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
)

// Nodes implements gateway.Nodes with the members that a Directory knows.
type Nodes struct {
	Directory *Directory
	Request   Ask
	// TooOld reports whether a node is known to run a version that cannot serve the requests. It has no connections that they concern.
	TooOld func(node string) bool
}

// Others implements gateway.Nodes.
func (n Nodes) Others() (boots []uint64) {
	d := n.Directory
	own := auth.BootTag(d.boot)
	d.mu.Lock()
	live := d.live // replaced, never modified
	d.mu.Unlock()
	for boot, node := range live {
		if boot != own && !n.TooOld(node) {
			boots = append(boots, boot)
		}
	}
	return boots
}

// Ask implements gateway.Nodes.
func (n Nodes) Ask(ctx context.Context, boot uint64, request []byte) ([]byte, error) {
	d := n.Directory
	d.mu.Lock()
	node, live := d.live[boot]
	d.mu.Unlock()
	if !live || n.TooOld(node) {
		return nil, gateway.ErrNodeGone
	}
	return n.Request(ctx, node, request)
}
