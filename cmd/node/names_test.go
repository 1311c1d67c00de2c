package node

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"innkeeper/cluster"
	"innkeeper/cmd/node/config"
)

// nameServer answers for names. All of this process asks it, so each test has names of its own.
type nameServer struct {
	mu    sync.Mutex
	addrs map[string]string // IPv4 addresses by name
}

// names is the name server of this process.
var names = &nameServer{addrs: map[string]string{domain: "127.0.0.1"}}

func init() {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	go (&dns.Server{PacketConn: conn, Handler: names}).ActivateAndServe()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
}

// name makes a name stand for an address until the test ends.
func name(t *testing.T, name, addr string) {
	names.mu.Lock()
	defer names.mu.Unlock()
	names.addrs[name] = addr
	t.Cleanup(func() {
		names.mu.Lock()
		defer names.mu.Unlock()
		delete(names.addrs, name)
	})
}

// ServeDNS implements dns.Handler.
func (n *nameServer) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	answer := new(dns.Msg).SetReply(q)
	n.mu.Lock()
	addr := n.addrs[strings.TrimSuffix(q.Question[0].Name, ".")]
	n.mu.Unlock()
	switch {
	case addr == "":
		answer.Rcode = dns.RcodeNameError
	case q.Question[0].Qtype == dns.TypeA:
		answer.Answer = []dns.RR{&dns.A{
			Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(addr),
		}}
	}
	w.WriteMsg(answer)
}

// TestOwnNameIsAwaited: a node starts before its own name resolves, or while the name still stands for another machine. It
// is alive, says what it waits for, and goes on when the name is right.
func TestOwnNameIsAwaited(t *testing.T) {
	port := func(addr string) string {
		_, port, _ := net.SplitHostPort(addr)
		return port
	}
	for key, set := range map[string]func(n *config.Node, addr string){
		"node.listen":           func(n *config.Node, addr string) { n.Listen = addr },
		"node.cluster_listen":   func(n *config.Node, addr string) { n.ClusterListen = addr },
		"node.gossip_listen":    func(n *config.Node, addr string) { n.GossipListen = addr },
		"node.gossip_advertise": func(n *config.Node, addr string) { n.GossipAdvertise = addr },
	} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			host := strings.NewReplacer(".", "-", "_", "-").Replace(key) + ".test"
			if key != "node.gossip_advertise" {
				name(t, host, "203.0.113.7") // of documentation: no machine has it
			}
			cfg := settings(t.TempDir())
			addr := net.JoinHostPort(host, port(freeAddr(t)))
			set(&cfg.Node, addr)
			n := run(t, cfg)
			n.until("word of what it waits for", func() bool { return strings.Contains(n.Ready().Error(), key) })
			for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable} {
				res, body := request(t, http.MethodGet, "http://"+n.AdminAddr()+path, "", "", nil)
				if res.StatusCode != want || want != http.StatusOK && !strings.Contains(string(body), addr) {
					t.Errorf("GET %s: %s %s", path, res.Status, body)
				}
			}
			n.until("a log line that says what it waits for", func() bool {
				log := n.log.String()
				return strings.Contains(log, "waiting for this node's advertised host names to resolve") && strings.Contains(log, "since=")
			})
			name(t, host, "127.0.0.1")
			n.ready().occupy("chat:a")
		})
	}
}

// TestPortsFoundBeforeAreTaken: a node may take any port. Other processes take those that it had found, while it waits for a name.
func TestPortsFoundBeforeAreTaken(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.GossipAdvertise = "found-before.test:7946"
	n := run(t, cfg)
	n.until("word of what it waits for", func() bool { return strings.Contains(n.Ready().Error(), "found-before.test") })
	for _, addr := range []string{n.ClientAddr(), n.ClusterAddr(), n.GossipAddr()} {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	name(t, "found-before.test", "127.0.0.1")
	n.ready().occupy("chat:a")
}

// TestStopWhileANameIsAwaited: a node that waits for its name stops at once, and in order.
func TestStopWhileANameIsAwaited(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.ClusterListen = "nowhere.test:7900"
	for name, stop := range map[string]func(*running){
		"signal": func(n *running) { n.cancel() },
		"drain":  func(n *running) { n.beginDrain() },
	} {
		n := run(t, cfg)
		n.until("word of what it waits for", func() bool { return strings.Contains(n.Ready().Error(), "nowhere.test") })
		stop(n)
		if err := n.end(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestNamesOutliveAddresses: nodes advertise names, and all of them come back at other addresses under the same names.
func TestNamesOutliveAddresses(t *testing.T) {
	t.Parallel()
	hosts := []string{"n0.test", "n1.test", "n2.test"}
	ports := freePlaces(t, 3)
	all := at([]string{t.TempDir(), t.TempDir(), t.TempDir()}, ports)
	place := func(net string) {
		for i := range all {
			n := &all[i].Node
			_, clusterPort, _ := strings.Cut(ports[i].cluster, ":")
			_, gossipPort, _ := strings.Cut(ports[i].gossip, ":")
			ip := net + string(rune('1'+i))
			name(t, hosts[i], ip)
			n.ClusterListen, n.GossipListen = ip+":"+clusterPort, ip+":"+gossipPort
			n.ClusterAdvertise, n.GossipAdvertise = hosts[i]+":"+clusterPort, hosts[i]+":"+gossipPort
			n.Join = nil
			for k, host := range hosts {
				_, gossipPort, _ := strings.Cut(ports[k].gossip, ":")
				n.Join = append(n.Join, host+":"+gossipPort)
			}
		}
	}
	place("127.0.1.")
	nodes := start(t, all...)
	nodes[0].occupy("chat:a")
	stopAll(nodes, true)
	place("127.0.2.")
	nodes = start(t, all...)
	nodes[0].until("the channel that was occupied", func() bool { return len(nodes[0].occupied()) == 1 })
}

// TestGossipFollowsItsName: the name that a node advertises stood for an old address when the node started, and is corrected.
func TestGossipFollowsItsName(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits until the name is looked up again")
	}
	name(t, "moves.test", "127.0.3.1")
	first := run(t, settings(t.TempDir())).ready()
	cfg := joining(t.TempDir(), first)
	_, port, _ := net.SplitHostPort(freeAddr(t))
	cfg.Node.GossipListen, cfg.Node.GossipAdvertise = "0.0.0.0:"+port, "moves.test:"+port
	second := run(t, cfg).ready()
	c := second.occupy("chat:a")
	gossips := func(n *running, addr string) bool {
		return slices.ContainsFunc(n.Status().Members, func(m cluster.MemberStatus) bool {
			return m.Node == second.ID() && m.Gossip == addr && m.Gossips
		})
	}
	first.until("gossip with the second", func() bool { return gossips(first, "127.0.3.1:"+port) })
	name(t, "moves.test", "127.0.3.2")
	for _, n := range []*running{first, second} {
		n.until("gossip with the second at its new address", func() bool { return gossips(n, "127.0.3.2:"+port) })
	}
	c.alive()
}
