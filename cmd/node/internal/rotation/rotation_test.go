package rotation

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/certs/certstest"
)

func TestFiles(t *testing.T) {
	got := Files([]config.App{{
		Issuers: []config.Issuer{{KeysFile: "keys"}, {TLS: config.TLS{CAFile: "issuer-ca"}}},
		Rules:   []config.Rule{{}, {Target: config.Target{TLS: config.TLS{CAFile: "rule-ca", CertFile: "client"}}}},
	}})
	if want := []string{"keys", "issuer-ca", "rule-ca"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWatcher(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "ca.crt")
	var w Watcher
	expect := func(after string, want bool) {
		t.Helper()
		if got := w.Changed([]string{path, dir, path}); got != want {
			t.Errorf("%s: changed is %v, want %v", after, got, want)
		}
	}
	expect("while the file is missing", false)
	certstest.File(t, dir, "ca.crt", []byte("one"))
	expect("when it appears", true)
	certstest.File(t, dir, "ca.crt", []byte("one"))
	expect("after writing the same content", false)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(certstest.File(t, dir, "next", []byte("two")), path); err != nil {
		t.Fatal(err)
	}
	expect("after replacing it with a link, as the kubelet does", true)
	expect("afterwards", false)
}

func TestDialTLSFollowsTheCAFile(t *testing.T) {
	dir, before, after := t.TempDir(), certstest.Root(t, "before"), certstest.Root(t, "after")
	serve := func(ca *certstest.Certificate) string {
		pair, err := tls.LoadX509KeyPair(ca.Issue(t, "server").Write(t, t.TempDir()))
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.TLS, server.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
		server.StartTLS()
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	oldServer, newServer := serve(before), serve(after)
	var server string
	dial, err := DialTLS(config.TLS{CAFile: certstest.File(t, dir, "ca.crt", before.PEM())}, func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", server)
	})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(what, to, name string, want bool) {
		t.Helper()
		server = to
		conn, err := dial(t.Context(), "tcp", name)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: got %v, want success: %v", what, err, want)
		}
	}
	expect("the first CA", oldServer, oldServer, true)
	expect("a name that the certificate lacks", oldServer, "other.test:443", false)
	expect("the next CA, too early", newServer, newServer, false)
	certstest.File(t, dir, "ca.crt", after.PEM())
	expect("the next CA", newServer, newServer, true)
	expect("the withdrawn CA", oldServer, oldServer, false)
	certstest.File(t, dir, "ca.crt", nil)
	expect("while the file is being written", newServer, newServer, true)
}
