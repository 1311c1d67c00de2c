package node

import (
	"bufio"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/transport/web/standing"
)

// question is a request that only a node in touch with its cluster can answer.
type question struct{ method, path, body string }

var questions = []question{
	{"POST", "/channels/chat:a/messages", `{"data":"x"}`},
	{"POST", "/channels/chat:b/messages?v=3", `{"data":"x"}`},
	{"POST", "/messages", `{"channels":["chat:a","chat:b"],"messages":{"data":"x"}}`},
	{"POST", "/messages?v=3", `{"channels":["chat:a","chat:b"],"messages":{"data":"x"}}`},
	{"GET", "/channels/chat:a", ""},
	{"GET", "/channels/chat:a/messages", ""},
	{"GET", "/channels/chat:a/presence", ""},
	{"GET", "/channels/chat:a/presence/history", ""},
	{"GET", "/presence?channels=chat:a,chat:b", ""},
	{"GET", "/presence?channels=chat:a,chat:b&v=3", ""},
	{"GET", "/channels", ""},
	{"GET", "/stats", ""},
	{"GET", "/occupied", ""},
	{"GET", "/events", ""},
	{"GET", "/events?after=1&wait=60s", ""},
	{"GET", "/event-stream?channels=chat:a&v=1.2", ""},
	{"POST", "/apps", `{"keys":[{}]}`},
}

// TestCutOffNodeSendsClientsElsewhere kills two nodes of three and asks the last one, all the time, for whatever needs the
// cluster. Each answer names the cause, with a status that makes SDKs try their next host, also to what was asked before the
// node knew that it is alone. Streams end, and a server-sent event names the cause to browsers, which would give up at such a
// status.
func TestCutOffNodeSendsClientsElsewhere(t *testing.T) {
	t.Parallel()
	_, nodes := trio(t)
	alone := nodes[0]
	alone.occupy("chat:a")
	long, body := alone.stream("/events?after=0")
	defer long.Body.Close()
	for _, n := range nodes[1:] {
		n.Kill()
	}
	ask := func(when string) {
		var asked sync.WaitGroup
		for _, q := range questions {
			asked.Go(func() {
				began := time.Now()
				res, body := request(t, q.method, "http://"+alone.ClientAddr()+q.path, rootKey, "application/json", []byte(q.body))
				if res.StatusCode == http.StatusOK || res.StatusCode == http.StatusCreated {
					return // before it lost its lease, from what it owns itself
				}
				if res.StatusCode != http.StatusServiceUnavailable || !cutOff(res.Header.Get("X-Ably-Errorcode"), string(body)) {
					t.Errorf("%s: %s %s: %s after %v: %s", when, q.method, q.path, res.Status, time.Since(began), body)
				}
			})
		}
		asked.Wait()
	}
	ask("on the way")
	alone.until("word that it is cut off", func() bool { return alone.boot.Load().view.Lease.Watch.Refusal() != nil })
	began := time.Now()
	ask("cut off")
	if took := time.Since(began); took > 8*time.Second {
		t.Errorf("the answers took %v: SDKs give up after 10 s", took)
	}
	for body.Scan() { // until the stream ends
	}
	res, text := request(t, "GET", "http://"+alone.ClientAddr()+"/sse?channels=chat:a&v=1.2", rootKey, "", nil)
	if res.StatusCode != http.StatusOK || !strings.Contains(string(text), "cannot reach a quorum") {
		t.Errorf("GET /sse: %s %s", res.Status, text)
	}
	if alone.boot.Load().view.Standing() != standing.CutOff {
		t.Error("it has a lease")
	}
}

// cutOff says whether an error names the cause; connections that were open already are disconnected with another code.
func cutOff(code, text string) bool {
	return code == "50003" && strings.Contains(text, "cannot reach a quorum") || code == "80003" && strings.Contains(text, "cannot reach the cluster")
}

// stream opens a stream of server-sent events.
func (r *running) stream(path string) (*http.Response, *bufio.Scanner) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), "GET", "http://"+r.ClientAddr()+path, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	req.SetBasicAuth("demo.root", "secret")
	req.Header.Set("Accept", "text/event-stream")
	res, err := http.DefaultClient.Do(req)
	if err != nil || res.StatusCode != http.StatusOK {
		r.t.Fatalf("GET %s: %v %v", path, res, err)
	}
	return res, bufio.NewScanner(res.Body)
}
