package node

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/node/internal/health"
	"innkeeper/transport/gateway/peraddress"
)

// from makes a request as a trusted proxy does for a client, and says what comes of it: status, error code, Retry-After.
func (r *running) from(client, url, authorization string) (status int, code, retry string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, url, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	if client != "" {
		req.Header.Set("X-Forwarded-For", client)
	}
	if name, secret, ok := strings.Cut(authorization, ":"); ok {
		req.SetBasicAuth(name, secret)
	} else if authorization != "" {
		req.Header.Set("Authorization", "Bearer "+authorization)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer res.Body.Close()
	io.Copy(io.Discard, res.Body)
	return res.StatusCode, res.Header.Get("X-Ably-Errorcode"), res.Header.Get("Retry-After")
}

const (
	neighbour = "198.51.100.1" // shares its address with a guesser
	stranger  = "203.0.113.5"
)

// TestGuessingEnds: a client that tries one wrong secret after the other gets 429. Those who share its address and come with
// what was right before, with a token or with another key are served, and so are all others.
func TestGuessingEnds(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.1"}
	cfg.Admin.Tokens = []string{"a-token-that-is-long"}
	n := run(t, cfg).ready()
	channels, backup := "http://"+n.ClientAddr()+"/channels", "http://"+n.AdminAddr()+"/v1/apps"
	if status, _, _ := n.from(neighbour, channels, rootKey); status != http.StatusOK {
		t.Fatalf("a good key gets %d", status)
	}
	began, refills := time.Now(), map[bool]int{} // guesses beyond the burst, by whether they went to the admin listener
	for i := range peraddress.GuessBurst {
		if status, code, _ := n.from(neighbour, channels, fmt.Sprint("demo.reader:", i)); status != http.StatusUnauthorized {
			t.Fatalf("guess %d gets %d %s", i, status, code)
		}
		if status, _, _ := n.from(neighbour, backup, fmt.Sprint("guess", i)); status != http.StatusUnauthorized {
			t.Fatalf("guess %d of a token of operators gets %d", i, status)
		}
	}
	for _, c := range []struct {
		about, client, url, authorization string
		status                            int
		code                              string
	}{
		{"one guess more", neighbour, channels, "demo.reader:x", 429, "42910"},
		{"one guess more, in the URL", neighbour, channels + "?key=demo.reader:y", "", 429, "42910"},
		{"a guess that comes again", neighbour, channels, "demo.reader:1", 401, "40101"},
		{"a key that was used before", neighbour, channels, rootKey, 200, ""},
		{"a token", neighbour, channels, "demo.token", 401, "40101"},
		{"nothing", neighbour, "http://" + n.ClientAddr() + "/time", "", 200, ""},
		{"somebody else", stranger, channels, readerKey, 401, "40160"},
		{"a guess of a token of operators", neighbour, backup, "x", 429, ""},
		{"an operator elsewhere", stranger, backup, "a-token-that-is-long", 200, ""},
	} {
		status, code, retry := n.from(c.client, c.url, c.authorization)
		// The token bucket refills while the test runs. Use up exactly the guesses that the elapsed time allows, with new secrets.
		for admin := c.url == backup; c.status == 429 && status == 401 && refills[admin] < int(time.Since(began)/peraddress.GuessEvery); {
			refills[admin]++
			if c.authorization == "" {
				c.url += "z"
			} else {
				c.authorization += "z"
			}
			status, code, retry = n.from(c.client, c.url, c.authorization)
		}
		if status != c.status || code != c.code || (retry != "") != (status == 429) || len(retry) > 2 {
			t.Errorf("%s: status %d, code %s, Retry-After %q; want %d %s", c.about, status, code, retry, c.status, c.code)
		}
	}
	n.until("the metric", func() bool { return n.exposed()["innkeeper_address_refused_total"] != "" })
	if !strings.Contains(n.log.String(), "address="+neighbour) {
		t.Error("the log does not say who was refused")
	}
}

// TestRatesOfAddresses: what one address may do per second counts from the moment that it is configured.
func TestRatesOfAddresses(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.1"}
	n := run(t, cfg).ready()
	cfg.Limits.AddressRequests, cfg.Limits.AddressConnections = 1, 1
	if _, restart, err := n.Reload(cfg); err != nil || len(restart) > 0 {
		t.Fatal(restart, err)
	}
	for path, want := range map[string]string{"/time": "42918", "/sse": "80021", health.ClientPath: ""} { // a stream without a key is refused anyway
		code, began := "", time.Now()
		refilled := func() int { return int(min(time.Since(began), patience) / time.Second) }
		for i := 0; i < 30+refilled() && code != want || i == 0; i++ {
			_, code, _ = n.from(neighbour, "http://"+n.ClientAddr()+path, "")
		}
		if code != want {
			t.Errorf("%s: code %s, want %q", path, code, want)
		}
	}
}
