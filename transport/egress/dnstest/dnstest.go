// Package dnstest is a name server with faults, which Go's own resolver queries in memory.
package dnstest

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// The resolver creates global channels at its first use, which must not happen inside a synctest bubble.
func init() {
	offline := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }}
	offline.LookupNetIP(context.Background(), "ip", "first.test.")
}

// Reply is how the server treats a query.
type Reply string

// The replies. Answer is NXDOMAIN for a name without any address.
const (
	Answer   Reply = "answer"
	ServFail Reply = "SERVFAIL"
	NXDomain Reply = "NXDOMAIN"
	Refused  Reply = "REFUSED"
	Silence  Reply = "silence"
)

// Fails reports whether a reply says nothing about the name.
func (r Reply) Fails() bool { return r != Answer && r != NXDomain }

// timeout replaces that of the machine's configuration.
const timeout = 250 * time.Millisecond

// Server is safe for concurrent use. The zero value knows no name. Names end with a dot.
type Server struct {
	addrs   sync.Map // []netip.Addr by name
	replies sync.Map // [2]Reply by domain
}

// Set replaces the addresses of a name.
func (s *Server) Set(name string, addrs ...string) {
	var parsed []netip.Addr
	for _, text := range addrs {
		parsed = append(parsed, netip.MustParseAddr(text))
	}
	s.addrs.Store(name, parsed)
}

// Reply selects the replies to the A and AAAA queries for the names in a domain.
func (s *Server) Reply(domain string, a, aaaa Reply) { s.replies.Store(domain, [2]Reply{a, aaaa}) }

// Respond returns the response to a query, or nil for silence.
func (s *Server) Respond(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q, reply := m.Questions[0], Answer
	for domain, replies := range s.replies.Range {
		if strings.HasSuffix(q.Name.String(), "."+domain.(string)) {
			if reply = replies.([2]Reply)[0]; q.Type == dnsmessage.TypeAAAA {
				reply = replies.([2]Reply)[1]
			}
		}
	}
	stored, _ := s.addrs.Load(q.Name.String())
	addrs, _ := stored.([]netip.Addr)
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	switch {
	case reply == Silence:
		return nil
	case reply == ServFail:
		m.RCode, addrs = dnsmessage.RCodeServerFailure, nil
	case reply == Refused:
		m.RCode, addrs = dnsmessage.RCodeRefused, nil
	case reply == NXDomain || len(addrs) == 0:
		m.RCode, addrs = dnsmessage.RCodeNameError, nil
	}
	header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}
	for _, ip := range addrs {
		if ip.Is4() && q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AResource{A: ip.As4()}})
		} else if ip.Is6() && q.Type == dnsmessage.TypeAAAA {
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AAAAResource{AAAA: ip.As16()}})
		}
	}
	response, _ := m.Pack()
	return response
}

// Resolver returns Go's resolver, with the server in place of the machine's name servers.
func (s *Server) Resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return &stream{server: s}, nil }}
}

// stream has the methods that the resolver calls.
type stream struct {
	net.Conn
	server *Server
	unread []byte
}

func (*stream) SetDeadline(time.Time) error { return nil }
func (*stream) Close() error                { return nil }

func (c *stream) Write(b []byte) (int, error) {
	if response := c.server.Respond(b[2:]); response != nil {
		c.unread = append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...)
	}
	return len(b), nil
}

func (c *stream) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		time.Sleep(timeout)
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Search tries a name in several domains, as Go's resolver does with the search list of /etc/resolv.conf, which a test cannot set.
type Search struct {
	Resolver *net.Resolver
	Domains  []string
}

// LookupNetIP returns the first addresses that it finds, or else the error of the last domain.
func (s Search) LookupNetIP(ctx context.Context, network, host string) (addrs []netip.Addr, err error) {
	for _, domain := range s.Domains {
		if addrs, err = s.Resolver.LookupNetIP(ctx, network, host+"."+domain); err == nil {
			break
		}
	}
	return addrs, err
}
