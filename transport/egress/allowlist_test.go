package egress

import (
	"context"
	"net"
	"strings"
	"testing"
)

func allowlist(t *testing.T, entries string) (l Allowlist) {
	for entry := range strings.FieldsSeq(entries) {
		if err := l.Add(entry); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func TestAllowlists(t *testing.T) {
	const direct = "direct 203.0.113.1:80"
	proxy, _ := ParseProxy("http://" + proxyAddr)
	for _, c := range []struct {
		Policy
		only, inCopy string
		isCopy       bool
		want         string
		lookups      int
	}{
		{only: "example", want: direct, lookups: 1},
		{only: "Backend.Example:80", want: direct, lookups: 1},
		{only: "backend.example:443 [2001:db8::1]:443 end.example"},
		{only: "203.0.113.0/24", want: direct, lookups: 1},
		{only: "203.0.113.2", lookups: 1},
		{only: "example", Policy: Policy{Proxy: proxy}, want: "proxy 203.0.113.1:80", lookups: 1},
		{only: "0.0.0.0/0", Policy: Policy{Proxy: proxy, ProxyResolves: true}},
		{inCopy: "other.example", want: direct, lookups: 1},
		{isCopy: true},
		{isCopy: true, only: "example"},
		{isCopy: true, inCopy: "*", only: "other.example"},
		{isCopy: true, inCopy: "*", want: direct, lookups: 1},
	} {
		c.AllowInCopy = allowlist(t, c.inCopy)
		if c.only != "" {
			c.Only = new(allowlist(t, c.only))
		}
		n := &network{answer: "203.0.113.1"}
		run(t, n, c.Policy, func(t *testing.T, d *Dialer) {
			d.cfg.IsCopy = func(context.Context) (bool, error) { return c.isCopy, nil }
			conn, err := Trusted(d.Dial)(t.Context(), "backend.example:80")
			if err == nil {
				conn.Close()
			}
			if got := strings.Join(n.reached, ""); got != c.want || n.lookups != c.lookups {
				t.Errorf("%+v: reached %q after %d lookups: %v", c, got, n.lookups, err)
			}
		})
	}
}

func TestAllowlistsCoverUnixSockets(t *testing.T) {
	t.Chdir(t.TempDir()) // the length of a socket's path is limited
	listener, err := net.Listen("unix", "socket")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for entries, allowed := range map[string]bool{"*": true, "socket 0.0.0.0/0 /socket": false} {
		d := New(Config{Policy: Policy{Only: new(allowlist(t, entries))}})
		conn, err := d.Dial(UnixSocket(t.Context()), "socket")
		if err == nil {
			conn.Close()
		}
		d.Close()
		if (err == nil) != allowed {
			t.Errorf("with %q: %v", entries, err)
		}
	}
}
