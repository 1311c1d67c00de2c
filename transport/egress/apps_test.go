package egress

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
)

func isOwn(app string) bool { return app == "own" }

func TestCustomersCannotReachPrivateAddresses(t *testing.T) {
	names := records{"private.example": "10.0.0.1", "allowed.example": "10.0.0.2", "public.example": "203.0.113.1"}
	for _, c := range []struct {
		apps, host string
		refused    bool
	}{
		{"customer", "private.example", true},
		{"customer", "127.0.0.1", true},
		{"customer", "::ffff:10.0.0.1", true},
		{"", "private.example", true},
		{"customer", "allowed.example", false},
		{"customer", "10.1.0.1", false},
		{"customer", "public.example", false},
		{"own", "private.example", false},
		{"customer own", "private.example", false},
	} {
		n := &network{}
		d := New(Config{Policy: Policy{AllowPrivate: hosts("allowed.example", "10.1.0.0/16")}, Dial: n.dial, Resolver: names, IsOwn: isOwn})
		conn, err := ForApps(d.Dial, strings.Fields(c.apps)...)(t.Context(), net.JoinHostPort(c.host, "80"))
		if err == nil {
			conn.Close()
		}
		d.Close()
		refused := err != nil && n.reached == nil && strings.Contains(err.Error(), "outbound.allow_private") && strings.Contains(err.Error(), "admin.own_accounts")
		if refused != c.refused || !refused && err != nil {
			t.Errorf("%+v: reached %q with the error %v", c, n.reached, err)
		}
	}
}

func TestCustomersCannotReachUnixSockets(t *testing.T) {
	socket := filepath.ToSlash(filepath.Join(t.TempDir(), "s"))
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Skipf("no Unix socket can be opened here: %v", err)
	}
	defer l.Close()
	for _, c := range []struct {
		app     string
		allowed []string
		refused bool
	}{{"customer", nil, true}, {"customer", []string{socket}, false}, {"own", nil, false}} {
		d := New(Config{Policy: Policy{AllowSockets: c.allowed}, IsOwn: isOwn})
		conn, err := ForApps(d.Dial, c.app)(UnixSocket(t.Context()), socket)
		if err == nil {
			conn.Close()
		}
		d.Close()
		if refused := err != nil && strings.Contains(err.Error(), "outbound.allow_private"); refused != c.refused || !refused && err != nil {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}
