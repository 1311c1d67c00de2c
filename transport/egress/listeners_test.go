package egress

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"
)

// records is a resolver with one address for each name.
type records map[string]string

func (r records) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	ip, err := netip.ParseAddr(r[canonical(host)])
	if err != nil {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return []netip.Addr{ip}, nil
}

func TestListenersOfNodesAreRefused(t *testing.T) {
	nodes := []Node{
		{Self: true, Admin: "127.0.0.1:8180", Cluster: "[::]:7000", Gossip: "10.0.0.1:7001"},
		{Admin: "[::]:8181", Cluster: "two.internal:7000", Gossip: "10.0.0.2:7001"},
		{Admin: "127.0.0.1:8182", Cluster: "gateway.internal:7000"},
		{Admin: "0.0.0.0:8183", Cluster: "127.0.0.1:7003"},
		{Admin: "[::]:8184", Cluster: "unresolved.internal:7000"},
	}
	names := records{"localhost": "127.0.0.1", "alias.example": "10.0.0.2", "gateway.internal": "10.0.0.3", "backend.example": "10.0.0.9"}
	interfaces := func() ([]net.Addr, error) {
		return []net.Addr{&net.IPNet{IP: net.ParseIP("192.168.0.1"), Mask: net.CIDRMask(24, 32)}}, nil
	}
	all := hosts("0.0.0.0/0", "::/0", "example", "internal")
	policies := map[string]Policy{
		"direct":         {AllowPrivate: all},
		"proxy":          {AllowPrivate: all, Proxy: mustProxy("")},
		"proxy resolves": {AllowPrivate: all, Proxy: mustProxy(""), ProxyResolves: true},
	}
	for setting, list := range map[string]string{
		"node.admin_listen": "127.0.0.1:8180 127.0.0.1:08180 localhost:8180 0.0.0.0:8180 [::]:8180 [::ffff:127.0.0.1]:8180 " +
			"10.0.0.2:8181 alias.example:8181 [64:ff9b::10.0.0.2]:8181 127.0.0.9:8183 192.168.0.1:8183",
		"node.cluster_listen": "127.0.0.9:7000 [::1]:7000 [::1%lo]:7000 192.168.0.1:7000 10.0.0.1:7000 10.0.0.2:7000 10.0.0.3:7000 GATEWAY.internal.:7000",
		"node.gossip_listen":  "10.0.0.1:7001 alias.example:7001",
		"":                    "127.0.0.1:8080 127.0.0.2:8180 10.0.0.2:8180 127.0.0.1:8181 127.0.0.1:8182 10.0.0.9:7000 backend.example:8181",
	} {
		for name, policy := range policies {
			for addr := range strings.FieldsSeq(list) {
				n := &network{}
				d := New(Config{Policy: policy, Dial: n.dial, Resolver: names, Nodes: func() []Node { return nodes }, Interfaces: interfaces})
				conn, err := d.Dial(t.Context(), addr)
				if err == nil {
					conn.Close()
				}
				d.Close()
				if setting == "" && err != nil {
					t.Errorf("%s: %s is refused: %v", name, addr, err)
				}
				refused := err != nil && strings.Contains(err.Error(), setting) && n.reached == nil
				if setting != "" && !refused {
					t.Errorf("%s: %s reached %q with the error %v, want a refusal that names %s", name, addr, n.reached, err, setting)
				}
			}
		}
	}

	n := &network{}
	d := New(Config{Policy: policies["proxy resolves"], Dial: n.dial, Resolver: names, Nodes: func() []Node { return nodes }})
	defer d.Close()
	if _, err := d.Dial(t.Context(), "unresolved.internal:8184"); err == nil || n.reached != nil {
		t.Errorf("the proxy was asked for the name of a node: %q, %v", n.reached, err)
	}
}
