package memnet

import "net/netip"

// Rule is what a firewall does with the connections that one host opens to a port of another. Connections that the other host opens
// are not affected.
type Rule string

// The rules. Except for DropNew, they also drop the datagrams that match.
const (
	Accept      Rule = ""
	DropSent    Rule = "drop"         // packets to the port are dropped
	DropReplies Rule = "drop-replies" // packets from the port are dropped
	DropNew     Rule = "drop-new"     // dials hang, and established connections keep working
	RejectSent  Rule = "reject"       // packets to the port are answered with a reset
)

// Firewall sets the rule for what the client sends to one port of the server, and for the replies.
func (n *Network) Firewall(client, server string, port uint16, rule Rule) {
	key := service{netip.MustParseAddr(client), netip.AddrPortFrom(netip.MustParseAddr(server), port)}
	n.change(func() {
		if rule == Accept {
			delete(n.rules, key)
		} else {
			n.rules[key] = rule
		}
	})
}

// service is a port as one client sees it.
type service struct {
	client netip.Addr
	server netip.AddrPort
}

// pathsLocked returns the state of both directions of a connection.
func (n *Network) pathsLocked(s service) (sent, replies path) {
	sent, replies = n.pathLocked(s.client, s.server.Addr()), n.pathLocked(s.server.Addr(), s.client)
	switch n.rules[s] {
	case DropSent:
		sent.cut, replies.back = true, true
	case DropReplies:
		replies.cut, sent.back = true, true
	case RejectSent:
		sent.reject = true
	}
	return sent, replies
}

// pathOf returns the state of one direction of a connection.
func (n *Network) pathOf(d *direction) path {
	n.mu.Lock()
	defer n.mu.Unlock()
	sent, replies := n.pathsLocked(d.from.c.service)
	if d.from.side == 0 {
		return sent
	}
	return replies
}

// dropsDatagramLocked reports whether a rule matches a datagram.
func (n *Network) dropsDatagramLocked(from, to netip.AddrPort) bool {
	rule := n.rules[service{from.Addr(), to}]
	return rule == DropSent || rule == RejectSent || n.rules[service{to.Addr(), from}] == DropReplies
}
