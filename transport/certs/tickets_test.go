package certs

import (
	"crypto/tls"
	"io"
	"net"
	"testing"

	"innkeeper/transport/certs/certstest"
)

// resumes connects to a listener of k, and reports whether the client resumed its session.
func resumes(t *testing.T, k *Keeper, client *tls.Config) bool {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	defer func() { l.Close(); <-served }()
	go func() {
		defer close(served)
		if c, err := k.Listener(l).Accept(); err == nil {
			c.Write([]byte("x"))
			c.Close()
		}
	}()
	c, err := tls.Dial("tcp", l.Addr().String(), client)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.ReadAll(c); err != nil { // also receives the ticket
		t.Fatal(err)
	}
	return c.ConnectionState().DidResume
}

func TestSessionsResumeOnOtherNodes(t *testing.T) {
	root := certstest.Root(t, "root")
	same, renewed := root.Issue(t, "server"), root.Issue(t, "server")
	node := func(c *certstest.Certificate) *Keeper {
		cert, key := c.Write(t, t.TempDir())
		k, _ := keeper(t, Files{Cert: cert, Key: key})
		return k
	}
	first := node(same)
	for name, tc := range map[string]struct {
		version uint16
		second  *Keeper
		want    bool
	}{
		"TLS 1.3, another node":        {tls.VersionTLS13, node(same), true},
		"TLS 1.3, another certificate": {tls.VersionTLS13, node(renewed), false},
		"TLS 1.2, the same node":       {tls.VersionTLS12, first, true},
		"TLS 1.2, another node":        {tls.VersionTLS12, node(same), false}, // a derived key would end forward secrecy
	} {
		client := &tls.Config{InsecureSkipVerify: true, ServerName: "server", MaxVersion: tc.version, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		resumes(t, first, client)
		if got := resumes(t, tc.second, client); got != tc.want {
			t.Errorf("%s: resumed is %v", name, got)
		}
	}
}
