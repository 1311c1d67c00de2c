package issuance

import (
	"crypto/tls"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/certs/certstest"
)

const (
	ownCA = "https://own.test/"
	none  = "innkeeper: no certificate issued yet"
)

func row(t *testing.T, ca string, c *certstest.Certificate) tables.Row {
	t.Helper()
	p, err := encode(certificateKey(ca, "a.test"), certificate{Chain: string(c.Chain()), Key: string(c.KeyPEM(t))}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	return tables.Row{Key: p.Key, Value: p.Value}
}

func served(t *testing.T) *Served {
	t.Helper()
	s, err := NewServed(Settings{Domains: []string{"a.test", "b.test"}, CA: ownCA}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// shown is the name in the certificate that a client sees.
func (s *Served) shown(domain, protocol string) (string, error) {
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		defer far.Close()
		tls.Server(far, &tls.Config{GetConfigForClient: s.choose}).Handshake()
	}()
	c := tls.Client(near, &tls.Config{ServerName: domain, NextProtos: []string{protocol}, InsecureSkipVerify: true})
	if err := c.Handshake(); err != nil {
		return "", err
	}
	return c.ConnectionState().PeerCertificates[0].Subject.CommonName, nil
}

// TestOthersServe names whose certificate is missing or has expired.
func TestOthersServe(t *testing.T) {
	root := certstest.Root(t, "root")
	files := root.Issue(t, "files")
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{files.Raw}, PrivateKey: files.Key}}}
	s, err := NewServed(Settings{Domains: []string{"a.test"}, CA: ownCA}, func(*tls.ClientHelloInfo) (*tls.Config, error) { return config, nil }, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.CaughtUp()
	for want, rows := range map[string][]tables.Row{
		"files": {row(t, ownCA, root.Until(t, "expired", time.Now().Add(-time.Minute)))}, "issued": {row(t, ownCA, root.Issue(t, "issued"))},
	} {
		s.Apply(rows)
		if got, err := s.shown("a.test", "http/1.1"); got != want || err != nil {
			t.Errorf("clients see the certificate %s, %v; want %s", got, err, want)
		}
	}
}

// TestValidity is about the certificates from the CA alone.
func TestValidity(t *testing.T) {
	s, err := NewServed(Settings{Domains: []string{"a.test"}, CA: ownCA}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	issued := certstest.Root(t, "root").Issue(t, "issued")
	s.Apply([]tables.Row{row(t, ownCA, issued)})
	if from, until := s.Validity(); !from.Equal(issued.NotBefore) || !until.Equal(issued.NotAfter) {
		t.Errorf("valid from %v until %v, want %v and %v", from, until, issued.NotBefore, issued.NotAfter)
	}
}

// TestChoice: the certificate of another CA serves until there is one from the CA of the settings, and a damaged one serves nobody.
func TestChoice(t *testing.T) {
	root, s := certstest.Root(t, "root"), served(t)
	s.CaughtUp()
	own, other := row(t, ownCA, root.Issue(t, "own")), row(t, "https://other.test/", root.Until(t, "other", time.Now().Add(48*time.Hour)))
	damaged := tables.Row{Key: own.Key, Value: []byte("{")}
	for _, c := range []struct {
		rows []tables.Row
		want string
	}{
		{nil, none}, {[]tables.Row{other}, "other"}, {[]tables.Row{other, own}, "own"}, {[]tables.Row{own, other}, "own"},
		{[]tables.Row{damaged, other}, "other"}, {[]tables.Row{damaged}, none},
	} {
		s.Apply(c.rows)
		if got, err := s.shown("A.test", "http/1.1"); got != c.want {
			t.Errorf("%d rows: %q is served, want %q; %v", len(c.rows), got, c.want, err)
		}
		if _, until := s.Validity(); !until.Equal(time.Unix(0, 0)) {
			t.Errorf("the end is %v although b.test has no certificate", until)
		}
	}
	if got, err := s.shown("a.test", "acme-tls/1"); err == nil {
		t.Errorf("a proof without an order: %q", got)
	}
}

// TestClientsWaitForTheLog of a node that has just started. Those that ask for no domain, such as health checks, do not.
func TestClientsWaitForTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := served(t)
		if got, err := s.shown("", "http/1.1"); got != none {
			t.Errorf("a health check sees %q, %v", got, err)
		}
		seen := make(chan string)
		go func() {
			got, _ := s.shown("a.test", "http/1.1")
			seen <- got
		}()
		time.Sleep(time.Second)
		s.Apply([]tables.Row{row(t, ownCA, certstest.Root(t, "own"))})
		s.CaughtUp()
		if got := <-seen; got != "own" {
			t.Errorf("a client that waited sees %q", got)
		}
		if got, err := served(t).shown("a.test", "http/1.1"); err == nil {
			t.Errorf("a client of a node that stays cut off sees %q", got)
		}
	})
}
