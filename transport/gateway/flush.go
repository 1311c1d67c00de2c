package gateway

import (
	"context"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// Flush returns when the owners have received the frames that this gateway has sent so far. That includes those for which nothing waits any
// more, such as a cancelled publish or the registration of a client that has left. An owner handles a gateway's frames in order, so one
// request to each node is enough.
func (c *Channels) Flush(ctx context.Context) error {
	if c.hub.fenced.Load() {
		return errFenced
	}
	ends := map[string]uint64{} // by node: the last hash of one of its partitions
	for _, s := range c.hub.shards {
		running := s.inspect(func() {
			for _, p := range s.partitions.parts {
				if p != nil {
					ends[p.route.Node] = ring.Last(p.id, s.partitions.total())
				}
			}
		})
		if !running {
			return errClosed
		}
	}
	scan := ringScan{hub: c.hub}
	defer scan.cancel()
	for _, hash := range ends {
		scan.query(0, frame.Position{Hash: hash}, 1) // a List past the last channel involves none
	}
	for range ends {
		if r := scan.next(ctx); r.err != nil {
			return r.err
		}
	}
	return nil
}
