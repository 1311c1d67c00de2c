package certs

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/certs/certstest"
)

// buffer is a log that several goroutines use.
type buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

func (b *buffer) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.b.Reset()
}

func keeper(t *testing.T, f Files) (*Keeper, *buffer) {
	t.Helper()
	s, err := f.Load()
	if err != nil {
		t.Fatal(err)
	}
	log := &buffer{}
	return New(s, slog.New(slog.NewTextHandler(log, nil))), log
}

// TestRunFollowsFiles replaces the files as Kubernetes does, which exchanges a symbolic link to their directory.
func TestRunFollowsFiles(t *testing.T) {
	root, dir := certstest.Root(t, "root"), t.TempDir()
	version := func(name string, c *certstest.Certificate) {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		c.Write(t, filepath.Join(dir, name))
		next := filepath.Join(dir, "next")
		if err := os.Symlink(name, next); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(next, filepath.Join(dir, "current")); err != nil {
			t.Fatal(err)
		}
	}
	version("1", root.Until(t, "first", time.Date(2000, 3, 1, 0, 0, 0, 0, time.UTC))) // synctest begins on 1 January 2000
	k, log := keeper(t, Files{Cert: filepath.Join(dir, "current", "tls.crt"), Key: filepath.Join(dir, "current", "tls.key")})
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			k.Run(ctx)
		}()
		expect := func(name string, logged ...string) {
			t.Helper()
			time.Sleep(2*every + time.Second)
			synctest.Wait()
			if got := k.now.Load().Leaf().Subject.CommonName; got != name {
				t.Errorf("%s is in force, want %s", got, name)
			}
			for _, part := range logged {
				if n := strings.Count(log.String(), part); n != 1 {
					t.Errorf("%d times %q in\n%s", n, part, log)
				}
			}
			log.Reset()
		}
		expect("first", "certificate loaded")
		version("2", root.Until(t, "second", time.Date(2000, 3, 2, 0, 0, 0, 0, time.UTC)))
		expect("second", "certificate loaded")
		version("3", root.Until(t, "expired", time.Date(1999, 3, 2, 0, 0, 0, 0, time.UTC)))
		expect("second", "keeping the old certificate", "expired on 1999-03-02")
		os.Remove(filepath.Join(dir, "current"))
		expect("second", "keeping the old certificate", "there is no file")
		version("4", root.Until(t, "fourth", time.Date(2000, 3, 3, 0, 0, 0, 0, time.UTC)))
		expect("fourth", "certificate loaded")
		end()
		<-done
	})
}

// TestReminders come once a day in the last quarter of a certificate's time, and at its end.
func TestReminders(t *testing.T) {
	end := time.Now().Add(80 * 24 * time.Hour)
	cert, key := certstest.Root(t, "root").Until(t, "server", end).Write(t, t.TempDir())
	k, log := keeper(t, Files{Cert: cert, Key: key})
	log.Reset()
	for hour := range 90 * 24 {
		k.remind(end.Add(time.Duration(hour-82*24) * time.Hour))
	}
	for part, want := range map[string]int{"the certificate expires soon": 23, "the certificate has expired": 8} { // 22.5 of 90 days
		if got := strings.Count(log.String(), part); got != want {
			t.Errorf("%d times %q, want %d:\n%s", got, part, want, log)
		}
	}
}

// TestNamelessCertificate: clients have long stopped to look at the common name.
func TestNamelessCertificate(t *testing.T) {
	cert, key := certstest.Root(t, "www.example.com").Write(t, t.TempDir())
	if _, log := keeper(t, Files{Cert: cert, Key: key}); !strings.Contains(log.String(), "the certificate names no host") {
		t.Errorf("no warning:\n%s", log)
	}
}

// TestOneFileAfterTheOther: certbot and others replace the certificate first and then its key. That is no fault.
func TestOneFileAfterTheOther(t *testing.T) {
	root, dir := certstest.Root(t, "root"), t.TempDir()
	cert, key := root.Issue(t, "first").Write(t, dir)
	k, log := keeper(t, Files{Cert: cert, Key: key})
	log.Reset()
	second := root.Issue(t, "second")
	certstest.File(t, dir, "tls.crt", second.Chain())
	k.look(time.Now())
	certstest.File(t, dir, "tls.key", second.KeyPEM(t))
	k.look(time.Now())
	if strings.Contains(log.String(), "level=ERROR") || k.now.Load().Leaf().Subject.CommonName != "second" {
		t.Errorf("%s", log)
	}
}

// TestNotYetValid: the log says once why a new certificate is not in force.
func TestNotYetValid(t *testing.T) {
	root, dir := certstest.Root(t, "root"), t.TempDir()
	cert, key := root.Issue(t, "first").Write(t, dir)
	k, log := keeper(t, Files{Cert: cert, Key: key})
	root.Issue(t, "second").Write(t, dir)
	early := time.Now().AddDate(-1, 0, 0)
	for i := range 5 {
		k.look(early.Add(time.Duration(i) * every))
	}
	if n := strings.Count(log.String(), "is valid only from "); n != 1 {
		t.Errorf("logged %d times:\n%s", n, log)
	}
}

// serveTLS answers on a loopback address.
func serveTLS(t *testing.T, k *Keeper, h http.Handler) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: h, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Serve(k.Listener(l))
	}()
	t.Cleanup(func() {
		s.Close()
		<-done
	})
	return l.Addr().String()
}

// TestPlainHTTPIsAnswered, however much a client sends: browsers and long tokens exceed what one read takes.
func TestPlainHTTPIsAnswered(t *testing.T) {
	cert, key := certstest.Root(t, "root").Issue(t, "server").Write(t, t.TempDir())
	k, _ := keeper(t, Files{Cert: cert, Key: key})
	addr := serveTLS(t, k, http.NotFoundHandler())
	for _, size := range []int{0, 1000, 1 << 20} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: x\r\nCookie: %s\r\n\r\n", strings.Repeat("x", size)); err != nil {
			t.Errorf("%d bytes: %v", size, err)
		}
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Errorf("%d bytes: %v", size, err)
			continue
		}
		body, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != http.StatusBadRequest || !bytes.Contains(body, []byte("https://")) {
			t.Errorf("%d bytes: %s %s %v", size, res.Status, body, err)
		}
	}
}

func TestClientCertificates(t *testing.T) {
	root, people, strangers := certstest.Root(t, "root"), certstest.Root(t, "people"), certstest.Root(t, "strangers")
	dir := t.TempDir()
	cert, key := root.Issue(t, "server").Write(t, dir)
	k, _ := keeper(t, Files{Cert: cert, Key: key, ClientCA: certstest.File(t, dir, "people.crt", people.PEM())})
	addr := serveTLS(t, k, k.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), "/open"))
	get := func(path string, own *certstest.Certificate) (int, error) {
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: root.Client(own), DisableKeepAlives: true}}
		res, err := client.Get("https://" + addr + path)
		if err != nil {
			return 0, err
		}
		defer res.Body.Close()
		return res.StatusCode, nil
	}
	for _, c := range []struct {
		path string
		own  *certstest.Certificate
		want int
	}{
		{"/", people.Issue(t, "operator"), http.StatusOK}, {"/", nil, http.StatusUnauthorized}, {"/open", nil, http.StatusOK},
	} {
		if got, err := get(c.path, c.own); got != c.want {
			t.Errorf("%s: %d, %v; want %d", c.path, got, err, c.want)
		}
	}
	if got, err := get("/open", strangers.Issue(t, "stranger")); err == nil && got == http.StatusOK {
		// TLS 1.3 clients may leave out a certificate that the server does not ask for.
		if got, _ := get("/", strangers.Issue(t, "stranger")); got != http.StatusUnauthorized {
			t.Errorf("a stranger's certificate: %d", got)
		}
	}
}

// TestProtocol: WebSocket needs HTTP/1.1, and clients may offer more.
func TestProtocol(t *testing.T) {
	root := certstest.Root(t, "root")
	cert, key := root.Issue(t, "server").Write(t, t.TempDir())
	k, _ := keeper(t, Files{Cert: cert, Key: key})
	addr := serveTLS(t, k, http.NotFoundHandler())
	cfg := root.Client(nil)
	cfg.NextProtos = []string{"h2", "http/1.1"}
	c, err := tls.Dial("tcp", addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if s := c.ConnectionState(); s.NegotiatedProtocol != "http/1.1" || s.Version != tls.VersionTLS13 {
		t.Errorf("%q, version %x", s.NegotiatedProtocol, s.Version)
	}
}
