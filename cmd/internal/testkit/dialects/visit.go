package dialects

import (
	"context"
	"fmt"
)

// Visit connects a new user to a new channel, and disconnects as soon as the subscription is confirmed. n selects the dialect, the node
// and the names, so each call needs a different one. Whatever outlives a channel or a user adds up over many visits. Nothing is recorded.
func (g *Group) Visit(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	u := &user{group: &Group{cfg: g.cfg}, id: fmt.Sprint("visitor-", n), channel: fmt.Sprint("presence:once-", n)}
	protocols, nodes := []protocol{ably{}, pusher{}, &centrifugo{}}, g.cfg.Nodes()
	u.protocol = protocols[n%len(protocols)]
	addr := nodes[n/len(protocols)%len(nodes)]
	if _, isStream := u.protocol.(*centrifugo); isStream {
		u.channel = fmt.Sprint("once:", n)
		if _, ok := g.tryPublish(addr, u.channel, n); !ok {
			return fmt.Errorf("the publish to %s failed", u.channel)
		}
	}
	conn, err := u.protocol.connect(ctx, u, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	confirmed := false
	err = conn.serve(ctx, func() {
		confirmed = true
		cancel()
	})
	if confirmed {
		return nil
	}
	return err
}
