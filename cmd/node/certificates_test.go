package node

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"flag"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/cmd/internal/socket"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/tlscerts"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/admin"
	"innkeeper/transport/certs/certstest"
)

// tlsClients is how many clients are connected while the certificate is replaced.
var tlsClients = flag.Int("tls-clients", 40, "clients of TestCertificateIsReplacedUnderClients")

// secure connects a client over TLS, whose first bytes are plain, and returns the certificate that it saw.
func (r *running) secure(cfg *tls.Config, first string) (c *client, certificate string) {
	r.t.Helper()
	below, err := net.Dial("tcp", r.ClientAddr())
	if err != nil {
		r.t.Fatal(err)
	}
	io.WriteString(below, first)
	cfg.ServerName = cmp.Or(cfg.ServerName, "localhost")
	over := tls.Client(below, cfg)
	raw, buffered, err := socket.Upgrade(over, "localhost", "/?v=5&format=json&key="+url.QueryEscape(rootKey), 4096)
	if err != nil {
		r.t.Fatal(err)
	}
	c = newClient(r.t, raw, buffered, wire.JSON)
	r.t.Cleanup(func() { below.Close() })
	c.expect(wire.ActionConnected)
	return c, over.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// TestCertificateIsReplacedUnderClients: those that are connected go on, and new ones see the new certificate. A file that cannot be
// used changes nothing.
func TestCertificateIsReplacedUnderClients(t *testing.T) {
	t.Parallel()
	root, dir := certstest.Root(t, "root"), t.TempDir()
	cfg := settings(t.TempDir())
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Issue(t, "first").Write(t, dir)
	n := run(t, cfg).ready()
	clients := make([]*client, *tlsClients)
	for i := range clients {
		var seen string
		if clients[i], seen = n.secure(root.Client(nil), ""); seen != "first" {
			t.Fatalf("the certificate is %s", seen)
		}
		clients[i].attach("chat:a")
	}
	root.Issue(t, "second").Write(t, dir)
	if changed, restart, err := n.Reload(cfg); err != nil || len(changed)+len(restart) > 0 {
		t.Fatalf("%q %q %v", changed, restart, err)
	}
	if _, seen := n.secure(root.Client(nil), ""); seen != "second" {
		t.Errorf("a new client sees the certificate %s", seen)
	}
	root.Until(t, "third", time.Now().Add(-time.Hour)).Write(t, dir)
	if _, _, err := n.Reload(cfg); err == nil || !strings.Contains(err.Error(), "node.tls.cert_file: the certificate in "+dir+"/tls.crt expired on ") {
		t.Errorf("an expired certificate: %v", err)
	}
	if _, seen := n.secure(root.Client(nil), ""); seen != "second" {
		t.Errorf("behind a bad file a new client sees the certificate %s", seen)
	}
	clients[0].send(wire.AppendPublish(nil, wire.JSON, "chat:a", 0, nil, message("still there")))
	for _, c := range clients { // a connection that had ended would fail here
		for pm := c.next(); pm.Action != wire.ActionMessage; {
			pm = c.next()
		}
	}
}

// TestSecurityIsShown: the dashboard and innkeeper cluster status say how a node guards its addresses.
func TestSecurityIsShown(t *testing.T) {
	t.Parallel()
	root, cfg := certstest.Root(t, "root"), settings(t.TempDir())
	n := run(t, cfg).ready()
	if got := n.security(); got != (admin.Security{Secret: "open", Private: true}) {
		t.Errorf("an open node: %+v", got)
	}
	cfg = settings(t.TempDir())
	cfg.Cluster.Secrets = []string{secretA}
	server := root.Until(t, "server", time.Now().Add(time.Hour))
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = server.Write(t, t.TempDir())
	n = run(t, cfg).ready()
	want := admin.Security{Secret: "closed", Private: true, TLS: true, FromMs: server.NotBefore.UnixMilli(), UntilMs: server.NotAfter.UnixMilli()}
	if left := time.Until(time.UnixMilli(want.UntilMs)); left < 59*time.Minute || left > time.Hour {
		t.Errorf("the certificate is said to end in %v", left)
	}
	if members := n.boot.Load().monitor.Overview.Summary(t.Context()).Members; len(members) != 1 || members[0].Security == nil || *members[0].Security != want {
		t.Errorf("the summary has %+v", members)
	}
	res, err := http.Get("http://" + n.AdminAddr() + "/cluster")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var status struct{ Security admin.Security }
	if err := json.NewDecoder(res.Body).Decode(&status); err != nil || status.Security != want {
		t.Errorf("GET /cluster has %+v, %v", status.Security, err)
	}
}

// TestReloadRenamesCertificates: other files are used at once, while TLS begins and ends with a restart.
func TestReloadRenamesCertificates(t *testing.T) {
	t.Parallel()
	root := certstest.Root(t, "root")
	cfg := settings(t.TempDir())
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Issue(t, "first").Write(t, t.TempDir())
	n := run(t, cfg).ready()
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Issue(t, "second").Write(t, t.TempDir())
	cfg.Node.AdminTLS = config.AdminTLS{CertFile: cfg.Node.TLS.CertFile, KeyFile: cfg.Node.TLS.KeyFile}
	changed, restart, err := n.Reload(cfg)
	if err != nil || !slices.Equal(changed, []string{"node.tls.cert_file", "node.tls.key_file"}) || !slices.Equal(restart, []string{"node.admin_tls.cert_file", "node.admin_tls.key_file"}) {
		t.Errorf("%q %q %v", changed, restart, err)
	}
	if _, seen := n.secure(root.Client(nil), ""); seen != "second" {
		t.Errorf("a new client sees the certificate %s", seen)
	}
}

// TestReloadWithoutOldFiles: files that the configuration names no more may be gone, although TLS ends with a restart only.
func TestReloadWithoutOldFiles(t *testing.T) {
	t.Parallel()
	root, dir, other := certstest.Root(t, "root"), t.TempDir(), t.TempDir()
	cfg := settings(t.TempDir())
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Issue(t, "first").Write(t, dir)
	cfg.Node.AdminTLS = config.AdminTLS{CertFile: cfg.Node.TLS.CertFile, KeyFile: cfg.Node.TLS.KeyFile}
	n := run(t, cfg).ready()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	cfg.Node.TLS = config.ListenTLS{}
	cert, key := root.Issue(t, "second").Write(t, other)
	cfg.Node.AdminTLS = config.AdminTLS{CertFile: cert, KeyFile: key, ClientCAFile: certstest.File(t, other, "ca.crt", root.PEM())}
	cfg.Apps = []config.App{{ID: "demo", Keys: cfg.Apps[0].Keys[:1]}}
	changed, restart, err := n.Reload(cfg)
	if err != nil || !slices.Equal(changed, []string{"apps[demo].keys"}) || len(restart) != 5 {
		t.Errorf("changed %q, needs a restart for %q, %v", changed, restart, err)
	}
	if _, seen := n.secure(root.Client(nil), ""); seen != "first" {
		t.Errorf("a new client sees the certificate %s", seen)
	}
}

// TestProxyProtocolBeforeTLS: a proxy that passes TLS on names its client before the handshake.
func TestProxyProtocolBeforeTLS(t *testing.T) {
	t.Parallel()
	root := certstest.Root(t, "root")
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.1"}
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Issue(t, "server").Write(t, t.TempDir())
	n := run(t, cfg).ready()
	c, _ := n.secure(root.Client(nil), proxyHeader(t, 2))
	c.alive()
	if list := n.boot.Load().plane.Gateway.Connections(10); len(list) != 1 || list[0].Remote != "203.0.113.5:1234" {
		t.Errorf("the client is shown as %+v", list)
	}
}

// TestAdminOverTLS: with client_ca_file operators show a certificate in place of a token, and probes nothing.
func TestAdminOverTLS(t *testing.T) {
	t.Parallel()
	root, dir := certstest.Root(t, "root"), t.TempDir()
	cfg := settings(t.TempDir())
	cert, key := root.Issue(t, "server").Write(t, dir)
	cfg.Node.AdminTLS = config.AdminTLS{CertFile: cert, KeyFile: key, ClientCAFile: certstest.File(t, dir, "ca.crt", root.PEM())}
	n := run(t, cfg).ready()
	operator, nobody := root.Client(root.Issue(t, "operator")), root.Client(nil)
	for _, c := range []struct {
		method, path, origin string
		as                   *tls.Config
		want                 int
	}{
		{"GET", "/readyz", "", nobody, 200}, {"GET", "/healthz", "", nobody, 200}, {"GET", "/cluster", "", nobody, 401}, {"GET", "/v1/apps", "", nobody, 401},
		{"GET", "/cluster", "", operator, 200}, {"GET", "/v1/apps", "", operator, 200}, {"GET", "/dashboard/", "", operator, 200},
		{"POST", "/rules/demo/none/replay?from=1", "", operator, 404},
		{"POST", "/rules/demo/none/replay?from=1", "https://elsewhere.example", operator, 403}, // a browser shows the certificate for any page
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, "https://"+n.AdminAddr()+c.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		res, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: c.as, DisableKeepAlives: true}}).Do(r)
		if err != nil {
			t.Fatalf("%s: %v", c.path, err)
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != c.want {
			t.Errorf("%+v: %s %.300s", c, res.Status, body)
		}
	}
}

// TestAdminCertificatesAreReplaced: operators see the new certificate, and those of the authority before are no longer let in.
func TestAdminCertificatesAreReplaced(t *testing.T) {
	t.Parallel()
	dir, cfg := t.TempDir(), settings(t.TempDir())
	replace := func(name string) (operator *tls.Config) {
		root := certstest.Root(t, name)
		cert, key := root.Issue(t, name).Write(t, dir)
		cfg.Node.AdminTLS = config.AdminTLS{CertFile: cert, KeyFile: key, ClientCAFile: certstest.File(t, dir, "ca.crt", root.PEM())}
		return root.Client(root.Issue(t, "operator"))
	}
	first := replace("first")
	n := run(t, cfg).ready()
	ask := func(as *tls.Config) (status int, err error) {
		res, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: as, DisableKeepAlives: true}}).Get("https://" + n.AdminAddr() + "/cluster")
		if err != nil {
			return 0, err
		}
		res.Body.Close()
		return res.StatusCode, nil
	}
	if status, err := ask(first); status != 200 {
		t.Fatal(status, err)
	}
	second := replace("second")
	if changed, restart, err := n.Reload(cfg); err != nil || len(changed)+len(restart) > 0 {
		t.Fatalf("%q %q %v", changed, restart, err)
	}
	if status, err := ask(second); status != 200 {
		t.Errorf("an operator of the new authority: %d, %v", status, err)
	}
	if _, err := ask(first); err == nil {
		t.Error("an operator who trusts the old authority alone accepts the new certificate")
	}
	second.Certificates = first.Certificates
	if status, err := ask(second); err == nil && status != 401 {
		t.Errorf("an operator with a certificate of the old authority is let in: %d", status)
	}
}

// TestBeginOfCertificates is a metric for each listener, beside that of the end.
func TestBeginOfCertificates(t *testing.T) {
	root, now := certstest.Root(t, "root"), time.Now()
	clients, operators := root.Until(t, "clients", now.Add(time.Hour)), root.Until(t, "operators", now.Add(2*time.Hour))
	var n config.Node
	n.TLS.CertFile, n.TLS.KeyFile = clients.Write(t, t.TempDir())
	n.AdminTLS.CertFile, n.AdminTLS.KeyFile = operators.Write(t, t.TempDir())
	c, err := tlscerts.Load(&n, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	reg := prometheus.NewRegistry()
	reg.MustRegister(c.Collectors()...)
	families, err := reg.Gather()
	if err != nil || len(families) != 1 {
		t.Fatalf("%v, %v", families, err)
	}
	got := map[string]int64{}
	for _, m := range families[0].GetMetric() {
		got[m.GetLabel()[0].GetValue()] = int64(m.GetGauge().GetValue())
	}
	if want := map[string]int64{"clients": clients.NotBefore.Unix(), "admin": operators.NotBefore.Unix()}; !maps.Equal(got, want) {
		t.Errorf("the certificates begin at %v, want %v", got, want)
	}
}

// TestExpiredFileBesideACME: files that were forgotten there keep no node from starting.
func TestExpiredFileBesideACME(t *testing.T) {
	root, dir := certstest.Root(t, "root"), t.TempDir()
	var cfg config.Config
	cfg.Node.TLS.CertFile, cfg.Node.TLS.KeyFile = root.Until(t, "old", time.Now().Add(-time.Hour)).Write(t, dir)
	if err := CheckCertificates(cfg); err == nil {
		t.Error("without ACME an expired certificate is in order")
	}
	cfg.Node.TLS.ACME.Domains = []string{"a.test"}
	if err := CheckCertificates(cfg); err != nil {
		t.Errorf("with ACME: %v", err)
	}
	cfg.Node.AdminTLS = config.AdminTLS{CertFile: cfg.Node.TLS.CertFile, KeyFile: cfg.Node.TLS.KeyFile}
	if err := CheckCertificates(cfg); err == nil {
		t.Error("for operators, whom ACME does not serve, an expired certificate is in order")
	}
}

func TestNoStartWithBadCertificates(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	root := certstest.Root(t, "root")
	cfg.Node.AdminTLS.CertFile, cfg.Node.AdminTLS.KeyFile = root.Until(t, "old", time.Now().Add(-time.Hour)).Write(t, t.TempDir())
	says(t, startError(t, cfg), "node.admin_tls.cert_file: the certificate in ", "expired on ", "renew it")
	_, cfg.Node.AdminTLS.KeyFile = root.Issue(t, "other").Write(t, t.TempDir())
	says(t, startError(t, cfg), "node.admin_tls.key_file: ", "does not belong to the certificate in ")
}
