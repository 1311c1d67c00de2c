package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// Node has the addresses, as host:port, on which one node of the cluster listens for operators and for other nodes. A host may be a name
// or the unspecified address. An address is empty if the node has no such listener.
type Node struct {
	Admin, Cluster, Gossip string
	// Self marks the addresses of this process.
	Self bool
}

// listenerOn returns the setting and the host of the node's listener on a port. The setting is empty if there is none.
func (n Node) listenerOn(port int) (setting, host string) {
	for _, l := range [...][2]string{{"node.admin_listen", n.Admin}, {"node.cluster_listen", n.Cluster}, {"node.gossip_listen", n.Gossip}} {
		if host, text, err := net.SplitHostPort(l[1]); err == nil && portNumber(text) == port {
			return l[0], host
		}
	}
	return "", ""
}

// portNumber reads a port as the network does, which also accepts 080 and http. It returns -1 for an invalid one.
func portNumber(text string) int {
	port, err := net.LookupPort("tcp", text)
	if err != nil {
		return -1
	}
	return port
}

// checkListeners refuses a destination that is a listener of a node. ip is the zero address if only the proxy resolves the name.
func (d *Dialer) checkListeners(ctx context.Context, to destination, ip netip.Addr) error {
	if d.cfg.Nodes == nil {
		return nil
	}
	port := portNumber(to.port)
	for _, n := range d.cfg.Nodes() {
		setting, host := n.listenerOn(port)
		if setting == "" {
			continue
		}
		addrs := []netip.Addr{plain(ip)}
		if !ip.IsValid() {
			addrs = d.knownAddresses(ctx, to.host)
		}
		if n.hasName(to.host) || slices.ContainsFunc(addrs, func(ip netip.Addr) bool { return d.reaches(ctx, ip, n, host) }) {
			return fmt.Errorf("%s is the %s address of a node of this cluster, to which no outgoing connection is allowed; "+
				"use the address of your backend, or node.listen to call the client API", to, setting)
		}
	}
	return nil
}

// hasName reports whether the node advertises a host name, other than one for the loopback address.
func (n Node) hasName(name string) bool {
	host, _, _ := net.SplitHostPort(n.Cluster)
	return isHostName(host) && !inDomain(host, "localhost") && canonical(host) == canonical(name)
}

// reaches reports whether a connection to ip can arrive at the node's listener on host.
func (d *Dialer) reaches(ctx context.Context, ip netip.Addr, n Node, host string) bool {
	var advertised []netip.Addr
	for _, addr := range []string{n.Cluster, n.Gossip} {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			advertised = append(advertised, d.knownAddresses(ctx, host)...)
		}
	}
	onThisMachine := n.Self || slices.ContainsFunc(advertised, d.isLocal)
	bound := d.knownAddresses(ctx, host)
	if slices.ContainsFunc(bound, netip.Addr.IsLoopback) {
		return onThisMachine && (slices.Contains(bound, ip) || ip.IsUnspecified())
	}
	if d.isLocal(ip) { // a node that advertises one address usually listens on all
		return onThisMachine
	}
	return slices.Contains(bound, ip) || slices.Contains(advertised, ip)
}

// knownAddresses returns the addresses of a host, and none if they cannot be looked up.
func (d *Dialer) knownAddresses(ctx context.Context, host string) (addrs []netip.Addr) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{plain(ip)}
	}
	if host == "" || d.cfg.Resolver == nil {
		return nil
	}
	_, found, _ := d.resolve(ctx, host)
	for _, ip := range found {
		addrs = append(addrs, plain(ip))
	}
	return addrs
}

// isLocal reports whether an address leads to this machine. If the interfaces cannot be listed, any address may.
func (d *Dialer) isLocal(ip netip.Addr) bool {
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	if d.cfg.Interfaces == nil {
		return false
	}
	interfaces, err := d.cfg.Interfaces()
	return err != nil || slices.ContainsFunc(interfaces, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && plain(prefix.Addr()) == ip
	})
}

// plain removes the zone of an address, and unwraps an IPv4 address that is embedded in it.
func plain(ip netip.Addr) netip.Addr {
	ip = ip.WithZone("").Unmap()
	if nat64.Contains(ip) {
		return netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	return ip
}

// connectDirectly checks the address that the network has chosen, before anything is sent. It can differ from addr, as for an empty host.
func (d *Dialer) connectDirectly(ctx context.Context, to destination, addr string) (net.Conn, error) {
	conn, err := d.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	peer, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if !isTCP || peer.String() == addr {
		return conn, nil
	}
	if err := d.checkListeners(ctx, to, peer.AddrPort().Addr()); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
