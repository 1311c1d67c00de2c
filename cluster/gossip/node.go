// Package gossip discovers the other nodes and their addresses. Its results are only hints: the partition log decides who is a member.
//
// A core node runs an [Agent], which takes part in memberlist's gossip (SWIM). A gateway node calls [Fetch], which reads the member list
// of a seed without joining it.
package gossip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"

	"innkeeper/cluster/link"
)

var errMalformed = errors.New("cluster: malformed gossip metadata")

// Node is one boot of a node as gossip knows it.
type Node struct {
	link.Peer
	Gossip netip.AddrPort
	Meta
}

// Meta is what a node announces about itself.
type Meta struct {
	Version             byte   // of the link protocol
	ClusterID           string // "" until it belongs to a cluster
	HasState            bool   // it belongs to a Raft group
	Expect              int    // the number of nodes with which it would bootstrap a cluster
	Addr, Client, Admin string // its advertised addresses
}

// InCluster reports whether the node belongs to a cluster that has been bootstrapped.
func (m Meta) InCluster() bool { return m.HasState || m.ClusterID != "" }

// AddrByIP is Addr with the IP address that gossip uses, or "" unless Addr is a host name. After a node has moved, its name can resolve
// to the old address until DNS caches expire.
func (n *Node) AddrByIP() string {
	host, port, err := net.SplitHostPort(n.Addr)
	if err != nil || net.ParseIP(host) != nil {
		return ""
	}
	return net.JoinHostPort(n.Gossip.Addr().String(), port)
}

// CheckID rejects a node ID or boot ID that cannot be part of a gossip name. what names the ID in the error.
func CheckID(what, id string) error {
	if id == "" || len(id) > link.IDMax {
		return fmt.Errorf("cluster: %s %q: want 1 to %d bytes", what, id, link.IDMax)
	}
	for _, r := range id {
		if r <= ' ' || r == '/' || r > '~' {
			return fmt.Errorf("cluster: %s %q: %q is not allowed", what, id, r)
		}
	}
	return nil
}

// nameOf is a boot's name in memberlist. It includes the boot ID, because memberlist does not report a quick restart under the same
// name, and ignores a name that returns on another address.
func nameOf(p link.Peer) string { return p.Node + "/" + p.Boot }

func parseName(name string) (link.Peer, error) {
	node, boot, ok := strings.Cut(name, "/")
	if !ok || CheckID("node id", node) != nil || CheckID("boot id", boot) != nil {
		return link.Peer{}, fmt.Errorf("%w: name %q", errMalformed, name)
	}
	return link.Peer{Node: node, Boot: boot}, nil
}

// sortNodes orders nodes by node ID and boot ID.
func sortNodes(nodes []Node) []Node {
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(nameOf(a.Peer), nameOf(b.Peer)) })
	return nodes
}

func decodeNode(n *memberlist.Node) (*Node, error) {
	p, err := parseName(n.Name)
	if err != nil {
		return nil, err
	}
	m, err := decodeMeta(n.Meta)
	if err != nil {
		return nil, err
	}
	ip, ok := netip.AddrFromSlice(n.Addr)
	if !ok {
		return nil, errMalformed
	}
	return &Node{Peer: p, Gossip: netip.AddrPortFrom(ip.Unmap(), n.Port), Meta: m}, nil
}

func (m Meta) encode() []byte {
	text := func(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }
	var hasState byte
	if m.HasState {
		hasState = 1
	}
	b := append(text([]byte{m.Version}, m.ClusterID), hasState, byte(m.Expect))
	return text(text(text(b, m.Addr), m.Client), m.Admin)
}

// decodeMeta returns only the version for metadata of another protocol version.
func decodeMeta(b []byte) (Meta, error) {
	if len(b) > 0 && b[0] != link.Version {
		return Meta{Version: b[0]}, nil
	}
	valid := true
	number := func(limit int) (n int) {
		if valid = valid && len(b) > 0 && int(b[0]) <= limit; valid {
			n, b = int(b[0]), b[1:]
		}
		return n
	}
	text := func() (s string) {
		n := number(link.IDMax)
		if valid = valid && n <= len(b); valid {
			s, b = string(b[:n]), b[n:]
		}
		return s
	}
	m := Meta{Version: byte(number(255)), ClusterID: text(), HasState: number(1) == 1, Expect: number(255), Addr: text(), Client: text(), Admin: text()}
	if !valid || len(b) > 0 {
		return Meta{}, errMalformed
	}
	return m, nil
}
