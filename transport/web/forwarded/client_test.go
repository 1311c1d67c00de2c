package forwarded

import (
	"net/http"
	"strings"
	"testing"
)

func trust(t *testing.T, list ...string) Trusted {
	t.Helper()
	trusted, err := ParseTrusted(list)
	if err != nil {
		t.Fatal(err)
	}
	return trusted
}

func TestClient(t *testing.T) {
	trusted := trust(t, "10.0.0.0/8", "fd00::1", "::ffff:192.0.2.1")
	const proxy = "10.0.0.7:4000"
	for _, c := range []struct {
		about, remote string
		plain         []string // lines of X-Forwarded-For
		standard      []string // lines of Forwarded
		want          string
	}{
		{"no header", proxy, nil, nil, proxy},
		{"a client that forges", "203.0.113.5:999", []string{"198.51.100.1"}, []string{"for=198.51.100.1"}, "203.0.113.5:999"},
		{"one proxy", proxy, []string{"203.0.113.5"}, nil, "203.0.113.5"},
		{"a proxy in IPv6", "[fd00::1]:4000", []string{"2001:db8::5"}, nil, "2001:db8::5"},
		{"a proxy on a socket for both families", "[::ffff:10.0.0.7]:4000", []string{"203.0.113.5"}, nil, "203.0.113.5"},
		{"a proxy that was configured so", "192.0.2.1:4000", []string{"203.0.113.5"}, nil, "203.0.113.5"},
		{"with a port", proxy, []string{"203.0.113.5:1234"}, nil, "203.0.113.5:1234"},
		{"two proxies", proxy, []string{"203.0.113.5, 10.1.1.1"}, nil, "203.0.113.5"},
		{"two proxies, two lines", proxy, []string{"203.0.113.5", "10.1.1.1"}, nil, "203.0.113.5"},
		{"a client that forges, through a proxy", proxy, []string{"198.51.100.1, 203.0.113.5"}, nil, "203.0.113.5"},
		{"a client among the proxies", proxy, []string{"10.2.2.2, 10.1.1.1"}, nil, "10.2.2.2"},
		{"no address", proxy, []string{"unknown"}, nil, proxy},
		{"no address before a proxy", proxy, []string{"<b>, 10.1.1.1"}, nil, "10.1.1.1"},
		{"empty", proxy, []string{""}, nil, proxy},
		{"a zone", proxy, []string{"fe80::1%<b>"}, nil, "fe80::1"},

		{"standard", proxy, nil, []string{"for=203.0.113.5;proto=https;by=10.0.0.7"}, "203.0.113.5"},
		{"standard, quoted", proxy, nil, []string{`By=x; For="[2001:db8::5]:4711"`}, "[2001:db8::5]:4711"},
		{"standard, no port", proxy, nil, []string{`for="[2001:db8::5]"`}, "2001:db8::5"},
		{"standard, two proxies", proxy, nil, []string{`for=198.51.100.1, for=203.0.113.5;host="a,b;c"`, "for=10.1.1.1"}, "203.0.113.5"},
		{"standard, hidden", proxy, nil, []string{"for=_secret"}, proxy},
		{"standard, says nothing", proxy, nil, []string{"proto=https"}, proxy},
		{"an open quote before the proxy's word", proxy, nil, []string{`for=198.51.100.1;x=", for="[2001:db8::5]"`}, proxy},

		{"both agree", proxy, []string{"203.0.113.5"}, []string{`for="203.0.113.5:1234"`}, "203.0.113.5:1234"},
		{"one is the client's", proxy, []string{"203.0.113.5"}, []string{"for=198.51.100.1"}, proxy},
		{"one hides what the client claims in the other", proxy, []string{"198.51.100.1"}, []string{"for=_hidden"}, proxy},
		{"the other is the client's", proxy, []string{"198.51.100.1"}, []string{"for=203.0.113.5"}, proxy},
	} {
		h := http.Header{"X-Forwarded-For": c.plain, "Forwarded": c.standard}
		if got := trusted.Client(c.remote, h); got != c.want {
			t.Errorf("%s: %s, want %s", c.about, got, c.want)
		}
		if got := trust(t).Client(c.remote, h); got != c.remote {
			t.Errorf("%s: %s although nobody is trusted", c.about, got)
		}
	}
}

func TestParseTrustedRefuses(t *testing.T) {
	for text, remedy := range map[string]string{
		"proxy.internal": "10.0.0.0/8", "": "10.0.0.0/8", "10.0.0.1:80": "10.0.0.0/8", "fe80::1%eth0": "10.0.0.0/8",
		"::ffff:10.0.0.0/104": "10.0.0.0/8", "10.0.0.7/8": "write 10.0.0.0/8, or the address without /8",
	} {
		if _, err := ParseTrusted([]string{"127.0.0.1", text}); err == nil || !strings.Contains(err.Error(), remedy) || !strings.Contains(err.Error(), `"`+text+`"`) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

//fuzz:preauth
func FuzzClient(f *testing.F) {
	f.Add("203.0.113.5, 10.1.1.1", `for="[2001:db8::5]:4711";by=x`)
	f.Fuzz(func(t *testing.T, plain, standard string) {
		got := trust(t, "10.0.0.0/8").Client("10.0.0.7:1", http.Header{"X-Forwarded-For": {plain}, "Forwarded": {standard}})
		if _, ok := parseNode(got); !ok {
			t.Errorf("%q is no address", got)
		}
	})
}
