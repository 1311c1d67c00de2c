package link

import (
	"context"
	"encoding/binary"
	"time"
)

const (
	kindQueueDelay = 0xf9 // request: nothing → the peer's longest delay to a core node, in microseconds

	// fullDelay is reported for a link whose send queue is half full, even if its peer is stalled.
	fullDelay = time.Second
	// bulkFrom is the size from which a request or a response is bulk data.
	bulkFrom = 16 << 10
)

// Congestion reports how far the links are behind.
type Congestion struct{ links *Manager }

// Backlog describes the frames that wait for a node. It is cheap enough to call for every frame.
func (c Congestion) Backlog(node string) Backlog {
	if p := c.links.peer(node); p != nil {
		return p.backlog()
	}
	return Backlog{}
}

// Backlogs describes the links to all other nodes.
func (c Congestion) Backlogs() map[string]Backlog {
	all := map[string]Backlog{}
	for node, p := range *c.links.peers.Load() {
		all[node] = p.backlog()
	}
	return all
}

func (p *peerLink) backlog() Backlog {
	if !p.behind.Load() {
		return Backlog{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.out == nil {
		return Backlog{}
	}
	b := p.out.meter.backlog(time.Now())
	if b.Full = p.out.waiting() > p.links.queueBytes/2; b.Full {
		b.Delay = max(b.Delay, fullDelay)
	}
	return b
}

// QueueDelay returns the longest queueing delay that a publish meets on its way to a node and from there to its replicas. It asks that
// node. If the node is too old or does not answer before ctx ends, only the link to it counts.
func (c Congestion) QueueDelay(ctx context.Context, node string) time.Duration {
	var onward uint64
	if answer, err := c.links.Request(ctx, node, kindQueueDelay, nil); err == nil {
		onward, _ = binary.Uvarint(answer)
	}
	return max(c.Backlog(node).Delay, time.Duration(onward)*time.Microsecond)
}

func (c Congestion) serveQueueDelay(context.Context, Peer, []byte) ([]byte, error) {
	var longest time.Duration
	for node, p := range *c.links.peers.Load() {
		if c.links.isCore(node) {
			longest = max(longest, p.backlog().Delay)
		}
	}
	return binary.AppendUvarint(nil, uint64(longest.Microseconds())), nil
}

// sendPaced sends a request or a response on the data connection. A large one first waits until the backlog is short, so that history,
// repairs and backups take only what the link can carry. It returns false if ctx or the session ends first.
func (r *requests) sendPaced(ctx context.Context, node string, session uint64, typ frameType, kind byte, prefix, payload []byte) bool {
	if p := r.links.peer(node); p != nil && len(payload) >= bulkFrom {
		select {
		case p.bulk <- struct{}{}:
			defer func() { <-p.bulk }()
		case <-ctx.Done():
			return false
		}
		for p.backlog().Busy {
			select {
			case <-p.drained:
			case <-ctx.Done():
				return false
			}
		}
	}
	return r.links.send(node, session, typ, kind, prefix, payload)
}

// queuePing appends a ping to the send queue. The caller holds mu.
func (p *peerLink) queuePing(out *outbound) {
	out.queue = appendFrameHeader(out.queue, framePing, 0, 0)
	out.meter.pinged(time.Now())
	p.behind.Store(true)
}

// ponged records the answers to a number of pings.
func (p *peerLink) ponged(out *outbound, pongs int) {
	now := time.Now()
	var pinged time.Time
	p.mu.Lock()
	for range pongs {
		pinged = out.meter.ponged(now)
	}
	p.behind.Store(len(out.meter.marks) > 0 || out.meter.paused(now))
	control := p.control
	p.mu.Unlock()
	p.drained.Raise()
	if control != nil {
		control.compare(pinged)
	}
}
