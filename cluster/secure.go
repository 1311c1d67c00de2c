package cluster

import (
	"context"
	"net"

	"innkeeper/cluster/gossip"
	"innkeeper/cluster/link"
	"innkeeper/cluster/rawsocket"
	"innkeeper/cluster/secure"
)

// secure encrypts the connections between nodes, if there are keys, and has package rawsocket read and write their sockets.
func (c *Config) secure() {
	c.ClusterListener, c.Net = rawListener{c.ClusterListener}, rawNet{c.Net}
	if c.Keys == nil {
		return
	}
	c.ClusterListener = c.Keys.Listen(c.ClusterListener, link.RefusePlain)
	if c.Attributes.Role == RoleCore {
		c.GossipListener = c.Keys.Listen(c.GossipListener, func(byte) []byte { return gossip.Refusal(secure.Required) })
		c.GossipPacket = c.Keys.ListenPacket(c.GossipPacket)
	}
	c.Net = secureNet{c.Net, c.Keys}
}

// secureNet is a network on which connections to other nodes are made with the secret.
type secureNet struct {
	Net
	keys *secure.Keys
}

func (n secureNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.keys.Dial(ctx, addr, n.Net.Dial)
}

// rawNet and rawListener wrap connections with package rawsocket.
type rawNet struct{ Net }

func (n rawNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Net.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return rawsocket.New(c), nil
}

type rawListener struct{ net.Listener }

// Accept implements net.Listener.
func (l rawListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return rawsocket.New(c), nil
}
