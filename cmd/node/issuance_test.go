package node

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"

	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/certs/certstest"
)

const domain = "innkeeper.test"

// testCA is Let's Encrypt's test server, on loopback.
type testCA struct {
	url, caFile string // for node.tls.acme
	issuer      *ca.CAImpl
	orders      atomic.Int64

	port  int
	valid time.Duration
	front atomic.Pointer[http.Handler]
}

// newTestCA starts one that looks for domains at a port of 127.0.0.1 and issues certificates for a time.
func newTestCA(t *testing.T, port int, valid time.Duration) *testCA {
	t.Helper()
	a := &testCA{port: port, valid: valid}
	a.forget(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/finalize-order/") {
			a.orders.Add(1)
		}
		(*a.front.Load()).ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	a.url, a.caFile = server.URL+wfe.DirectoryPath, certstest.File(t, t.TempDir(), "ca.pem", pemOf(server.Certificate()))
	return a
}

// forget has it begin anew, without the accounts that it knew.
func (a *testCA) forget(t *testing.T) {
	t.Helper()
	quiet, store := log.New(io.Discard, "", 0), db.NewMemoryStore()
	if err := store.AddBlockedDomain("refused.test"); err != nil {
		t.Fatal(err)
	}
	a.issuer = ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: uint64(a.valid / time.Second)}})
	front := wfe.New(quiet, store, va.New(quiet, 0, a.port, false, "", store), a.issuer, []string{"ca.test"}, false, false, 1, 1)
	handler := front.Handler()
	a.front.Store(&handler)
}

func pemOf(c *x509.Certificate) []byte { return (&certstest.Certificate{Certificate: c}).PEM() }

// client trusts what the authority issues.
func (a *testCA) client() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(a.issuer.GetRootCert(0).PEM())
	return &tls.Config{RootCAs: roots, ServerName: domain}
}

// served is the serial number of the certificate that a client accepts, "" if it accepts none.
func (a *testCA) served(n *running) string {
	c, err := tls.Dial("tcp", n.ClientAddr(), a.client())
	if err != nil {
		return ""
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// balancer passes connections on to nodes in turn, as a load balancer does.
type balancer struct {
	net.Listener
	mu    sync.Mutex
	nodes []string
	next  int
}

func newBalancer(t *testing.T) *balancer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &balancer{Listener: l}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { b.pass(c) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	return b
}

func (b *balancer) port() int { return b.Addr().(*net.TCPAddr).Port }

func (b *balancer) add(addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes = append(b.nodes, addr)
}

func (b *balancer) pass(from net.Conn) {
	defer from.Close()
	b.mu.Lock()
	if len(b.nodes) == 0 {
		b.mu.Unlock()
		return
	}
	addr := b.nodes[b.next%len(b.nodes)]
	b.next++
	b.mu.Unlock()
	to, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer to.Close()
	var back sync.WaitGroup
	back.Go(func() {
		io.Copy(from, to)
		from.Close()
	})
	io.Copy(to, from)
	to.Close()
	back.Wait()
}

// TestClusterObtainsCertificate: three nodes order one certificate. The authority looks for the proof at all of them, through a load
// balancer; each serves the certificate, and so does a node that joins later.
func TestClusterObtainsCertificate(t *testing.T) {
	t.Parallel()
	lb := newBalancer(t)
	a := newTestCA(t, lb.port(), 90*24*time.Hour)
	cfgs := founders(t, 4)
	for i := range cfgs {
		cfgs[i].Node.Listen = freeAddr(t)
		cfgs[i].Node.BootstrapExpect = 3
		cfgs[i].Node.TLS.ACME = config.ACME{Domains: []string{domain}, Email: "admin@innkeeper.test", CA: a.url, CAFile: a.caFile}
		if i < 3 {
			lb.add(cfgs[i].Node.Listen)
		}
	}
	nodes := start(t, cfgs[:3]...)
	serial := ""
	for i, n := range nodes {
		n.until("certificate", func() bool { return a.served(n) != "" })
		if seen := a.served(n); i > 0 && seen != serial {
			t.Errorf("node %d serves the certificate %s, another one %s", i, seen, serial)
		} else {
			serial = seen
		}
	}
	lb.mu.Lock()
	if lb.next < len(nodes) {
		t.Errorf("the authority has asked %d nodes for the proof, want all", lb.next)
	}
	lb.mu.Unlock()
	cfgs[3].Node.BootstrapExpect = 0
	late := start(t, cfgs[3])[0]
	if seen := a.served(late); seen != serial {
		t.Errorf("a new node serves the certificate %q when it is ready, want %s", seen, serial)
	}
	c, _ := late.secure(a.client(), "")
	c.attach("chat:a")
	c.send(wire.AppendPublish(nil, wire.JSON, "chat:a", 0, nil, message("over wss")))
	c.expect(wire.ActionMessage)
	late.cancel()
	late.end()
	if seen := a.served(run(t, cfgs[3])); seen != serial { // before it is ready
		t.Errorf("a node that starts again first serves the certificate %q, want %s", seen, serial)
	}
	if n := a.orders.Load(); n != 1 {
		t.Errorf("%d certificates were ordered, want 1", n)
	}
}

// aging is a node whose certificates are valid for seconds, with their authority.
func aging(t *testing.T) (config.Config, *testCA) {
	lb := newBalancer(t)
	a := newTestCA(t, lb.port(), 9*time.Second)
	cfg := settings(t.TempDir())
	cfg.Node.Listen = freeAddr(t)
	lb.add(cfg.Node.Listen)
	cfg.Node.TLS.ACME = config.ACME{Domains: []string{domain}, CA: a.url, CAFile: a.caFile}
	return cfg, a
}

// TestCertificateIsRenewed in the last third of its lifetime. Files serve other names.
func TestCertificateIsRenewed(t *testing.T) {
	t.Parallel()
	process.SkipSlow(t, "waits for a certificate to age")
	cfg, a := aging(t)
	root := certstest.Root(t, "root")
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Issue(t, "from a file").Write(t, t.TempDir())
	n := run(t, cfg).ready()
	first := ""
	n.until("certificate", func() bool { first = a.served(n); return first != "" })
	n.until("renewed certificate", func() bool { seen := a.served(n); return seen != "" && seen != first })
	if _, seen := n.secure(root.Client(nil), ""); seen != "from a file" {
		t.Errorf("another name is served with the certificate %q", seen)
	}
}

// TestForgottenAccount: when the authority no longer knows the account, the cluster makes another one, with a new key.
func TestForgottenAccount(t *testing.T) {
	t.Parallel()
	process.SkipSlow(t, "waits for the pause after a failure")
	cfg, a := aging(t)
	n := run(t, cfg).ready()
	n.until("certificate", func() bool { return a.served(n) != "" })
	a.forget(t)
	n.until("failure", func() bool { return strings.Contains(n.log.String(), "the next order creates a new one") })
	n.until("certificate with another account", func() bool { return a.served(n) != "" })
}

// TestFailedOrders are logged with domain and remedy, and clients refuse the certificate that stands in.
func TestFailedOrders(t *testing.T) {
	t.Parallel()
	nobody := freeAddr(t)
	_, port, _ := net.SplitHostPort(nobody)
	number, err := net.LookupPort("tcp", port)
	if err != nil {
		t.Fatal(err)
	}
	a := newTestCA(t, number, time.Hour)
	cases := []struct {
		settings config.ACME
		want     []string
	}{
		{config.ACME{Domains: []string{"refused.test"}, CA: a.url, CAFile: a.caFile}, []string{"domain=refused.test", "does not issue certificates for refused.test; correct node.tls.acme.domains"}},
		{config.ACME{Domains: []string{domain}, CA: a.url, CAFile: a.caFile}, []string{"domain=" + domain, "let the CA connect to " + domain + " on port 443"}},
		{config.ACME{Domains: []string{domain}, CA: a.url}, []string{"node.tls.acme.ca_file"}},
		{config.ACME{Domains: []string{domain}, CA: "https://" + nobody + "/dir"}, []string{"check node.tls.acme.ca, and that this node can connect to it"}},
	}
	nodes := make([]*running, len(cases))
	for i, c := range cases {
		cfg := settings(t.TempDir())
		cfg.Node.TLS.ACME = c.settings
		nodes[i] = run(t, cfg)
	}
	for i, c := range cases {
		n := nodes[i].ready()
		const failed = "certificate order failed"
		n.until("failure", func() bool { return strings.Contains(n.log.String(), failed) })
		for _, part := range c.want {
			if !strings.Contains(n.log.String(), part) {
				t.Errorf("%q is missing in the log of node %d", part, i)
			}
		}
		if a.served(n) != "" {
			t.Errorf("a client accepts a certificate that nobody has issued")
		}
	}
}
