package egress

import (
	"context"
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/egress/dnstest"
)

var systemSearch = flag.Bool("system-search", false, "rely on the line 'search first.test own.test last.test' in /etc/resolv.conf")

const oldIPv4, newIPv4, ownIPv6, otherHost = "127.0.0.1", "127.0.0.2", "::1", "127.0.0.9"

// searching is a Dialer for the name "backend", which is in the second of three search domains. Another host has that name in the third.
type searching struct {
	*Dialer
	server  *dnstest.Server
	network *network
}

func runSearching(t *testing.T, test func(*testing.T, searching)) {
	synctest.Test(t, func(t *testing.T) {
		s := searching{server: new(dnstest.Server), network: new(network)}
		s.server.Set("backend.own.test.", oldIPv4, ownIPv6)
		s.server.Set("backend.last.test.", otherHost)
		var resolver Resolver = dnstest.Search{Resolver: Observed(s.server.Resolver()), Domains: []string{"first.test.", "own.test.", "last.test."}}
		if *systemSearch {
			resolver = s.server.Resolver()
		}
		s.Dialer = New(Config{Dial: s.network.dial, Resolver: resolver})
		defer s.Close()
		test(t, s)
	})
}

// reachable looks the name up again, and returns all addresses that dials then lead to.
func (s searching) reachable(ctx context.Context) (addrs []string) {
	time.Sleep(refreshInterval)
	n, _, _ := s.resolve(ctx, "backend")
	if pending := s.pendingLookup(n); pending != nil {
		<-pending
	}
	s.network.reached = nil
	var rotation Rotation
	for more := true; more; more = rotation.Next() {
		if conn, err := s.Dial(rotation.Context(ctx), "backend:80"); err == nil {
			conn.Close()
		}
	}
	for _, entry := range s.network.reached {
		host, _, _ := net.SplitHostPort(strings.TrimPrefix(entry, "direct "))
		addrs = append(addrs, host)
	}
	return slices.Sorted(slices.Values(addrs))
}

// expectedAddresses is the rule of the manual for a name whose IPv4 address has just changed.
func expectedAddresses(first, a, aaaa, last dnstest.Reply) (addrs []string) {
	switch {
	case a == dnstest.NXDomain && aaaa == dnstest.NXDomain && last == dnstest.Answer:
		return []string{otherHost}
	case a == dnstest.NXDomain && aaaa == dnstest.NXDomain && !first.Fails() && !last.Fails():
		return nil
	case a != dnstest.Answer && aaaa != dnstest.Answer:
		return []string{oldIPv4, ownIPv6}
	case a == dnstest.Answer:
		addrs = []string{newIPv4}
	case a.Fails():
		addrs = []string{oldIPv4}
	}
	if aaaa != dnstest.NXDomain {
		addrs = append(addrs, ownIPv6)
	}
	return addrs
}

func TestEveryCombinationOfReplies(t *testing.T) {
	replies := []dnstest.Reply{dnstest.Answer, dnstest.ServFail, dnstest.NXDomain, dnstest.Silence, dnstest.Refused}
	for i := range 5 * 5 * 5 * 5 {
		first, a, aaaa, last := replies[i/125], replies[i/25%5], replies[i/5%5], replies[i%5]
		runSearching(t, func(t *testing.T, s searching) {
			expect := func(when string, want ...string) {
				if got := s.reachable(t.Context()); !slices.Equal(got, want) {
					t.Errorf("first domain %s, A %s, AAAA %s, last domain %s: the addresses %s are %q, want %q", first, a, aaaa, last, when, got, want)
				}
			}
			reply := func(first, a, aaaa, last dnstest.Reply) {
				s.server.Reply("first.test.", first, first)
				s.server.Reply("own.test.", a, aaaa)
				s.server.Reply("last.test.", last, last)
			}
			expect("before", oldIPv4, ownIPv6)
			s.server.Set("backend.own.test.", newIPv4, ownIPv6)
			reply(first, a, aaaa, last)
			expect("during the fault", expectedAddresses(first, a, aaaa, last)...)
			reply(dnstest.ServFail, dnstest.ServFail, dnstest.ServFail, dnstest.ServFail)
			expect("during an outage", expectedAddresses(first, a, aaaa, last)...)
			reply(dnstest.Answer, dnstest.Answer, dnstest.Answer, dnstest.Answer)
			expect("afterwards", newIPv4, ownIPv6)
		})
	}
}

func TestQueriesThatAlwaysFailBlockNoName(t *testing.T) {
	runSearching(t, func(t *testing.T, s searching) {
		s.server.Reply("first.test.", dnstest.ServFail, dnstest.ServFail)
		s.server.Reply("own.test.", dnstest.Answer, dnstest.Silence)
		for _, ip := range []string{oldIPv4, newIPv4} {
			s.server.Set("backend.own.test.", ip)
			if got := s.reachable(t.Context()); !slices.Equal(got, []string{ip}) {
				t.Errorf("the addresses are %q, want %s", got, ip)
			}
		}
	})
}

func TestUnconfirmedFamilyExpires(t *testing.T) {
	runSearching(t, func(t *testing.T, s searching) {
		s.reachable(t.Context())
		s.server.Reply("own.test.", dnstest.Answer, dnstest.ServFail)
		for _, want := range [][]string{{oldIPv4, ownIPv6}, {oldIPv4}} {
			time.Sleep(maxAge * 2 / 3)
			if got := s.reachable(t.Context()); !slices.Equal(got, want) {
				t.Errorf("the addresses are %q, want %q", got, want)
			}
		}
	})
}

func TestQueriesAreObservedOverUDPAndAfterAFailedDial(t *testing.T) {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var server dnstest.Server
	server.Set("backend.own.test.", oldIPv4, ownIPv6)
	server.Reply("own.test.", dnstest.ServFail, dnstest.Answer)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer socket.Close()
	serving.Go(func() {
		for query := make([]byte, 512); ; {
			n, from, err := socket.ReadFrom(query)
			if err != nil {
				return
			}
			socket.WriteTo(server.Respond(query[:n]), from)
		}
	})
	for network, want := range map[string]string{
		"udp":     "[::1] backend.own.test. 1", // the addresses, their source, and the number of failed queries
		"invalid": "[]  2",
	} {
		found := lookUp(t.Context(), Observed(&net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial(network, socket.LocalAddr().String())
		}}), "backend.own.test.")
		if got := fmt.Sprintf("%v %s %d", found.addrs, found.source, len(found.failed)); got != want || found.err == nil || notFound(found.err) {
			t.Errorf("%s: got %q and %v, want %q and a temporary error", network, got, found.err, want)
		}
	}
}

func FuzzDNSMessage(f *testing.F) {
	var server dnstest.Server
	server.Set("a.", oldIPv4)
	query := []byte("\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x01a\x00\x00\x01\x00\x01")
	f.Add(query)
	f.Add(server.Respond(query))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, _ := parseMessage(b); m.conclusive && !m.Response {
			t.Errorf("a query counts as an answer: %+v", m)
		}
	})
}

func TestRotationKeepsAnAddressUntilItIsRejected(t *testing.T) {
	n := &network{answer: "203.0.113.1 203.0.113.2 203.0.113.3"}
	run(t, n, Policy{Proxy: mustProxy("")}, func(t *testing.T, d *Dialer) {
		var rotation Rotation
		dial := func(ctx context.Context) { mustDial(t, ctx, d, time.Second).Close() }
		dial(rotation.Context(t.Context()))
		dial(rotation.Context(t.Context()))
		rotation.Next()
		dial(t.Context())
		for more := true; more; more = rotation.Next() {
			dial(rotation.Context(t.Context()))
		}
		got := strings.NewReplacer("proxy 203.0.113.", "", ":80", "").Replace(strings.Join(n.reached, " "))
		if _, err := d.Dial(rotation.Context(t.Context()), "backend.example:80"); got != "1 1 2 2 3" || err != errNoOtherAddress {
			t.Errorf("reached %s, and then got %v", got, err)
		}
	})
}
