package peers

import (
	"context"
	"sync"

	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
)

// maxRequestsPerNode bounds the open requests to one node; further ones wait. A node serves 256 requests of each peer at a time, and
// clients must not use them all.
const maxRequestsPerNode = 128

// Nodes implements gateway.Nodes with the members that a Directory knows.
type Nodes struct {
	Directory *Directory
	Request   Ask

	slots sync.Map // a counting semaphore, chan struct{}, for each node
}

// Others implements gateway.Nodes.
func (n *Nodes) Others() (boots []uint64) {
	d := n.Directory
	own := auth.BootTag(d.boot)
	d.mu.Lock()
	live := d.live // replaced, never modified
	d.mu.Unlock()
	for boot := range live {
		if boot != own {
			boots = append(boots, boot)
		}
	}
	return boots
}

// Ask implements gateway.Nodes.
func (n *Nodes) Ask(ctx context.Context, boot uint64, request []byte) ([]byte, error) {
	d := n.Directory
	d.mu.Lock()
	node, live := d.live[boot]
	d.mu.Unlock()
	if !live {
		return nil, gateway.ErrNodeGone
	}
	entry, ok := n.slots.Load(node)
	if !ok {
		entry, _ = n.slots.LoadOrStore(node, make(chan struct{}, maxRequestsPerNode))
	}
	slots := entry.(chan struct{})
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return n.Request(ctx, node, request)
}
