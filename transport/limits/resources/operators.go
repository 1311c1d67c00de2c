package resources

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// These bound how many sockets the admin listener takes: they use descriptors that the node keeps for itself, so there are
// fewer where the process may have few.
const (
	operatorsMin = 32
	OperatorsMax = 256
)

// count is a gate that admits so many sockets at once.
type count struct {
	open atomic.Int64
	most int64
}

// Admit implements Gate.
func (c *count) Admit(Kind, int) *Refusal {
	if c.open.Load() < c.most {
		return nil
	}
	return &Refusal{Reason: fmt.Sprintf("the admin listener of this node has %d connections open, which is its limit", c.most), RetryAfter: time.Second}
}

// Operators bounds the sockets of the admin listener. above is what lies over it; nil: nothing.
func (g *Guard) Operators(l net.Listener, above func(net.Listener) net.Listener) *Listener {
	c := &count{most: OperatorsMax}
	if g != nil {
		c.most = min(max(g.Stats().SocketsMax/16, operatorsMin), OperatorsMax)
	}
	return &Listener{Listener: l, Gate: c, Opened: func() { c.open.Add(1) }, Closed: func() { c.open.Add(-1) }, Above: above}
}
