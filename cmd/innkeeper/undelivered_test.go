package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// ruleTarget records what a pattern finds in the requests that it accepts.
type ruleTarget struct {
	url string

	mu       sync.Mutex
	refuses  bool
	refused  int
	accepted []string
}

func newRuleTarget(t *testing.T, pattern string) *ruleTarget {
	b, find := &ruleTarget{}, regexp.MustCompile(pattern)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a broken request has no events
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.refuses {
			b.refused++
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		for _, match := range find.FindAllSubmatch(body, -1) {
			b.accepted = append(b.accepted, string(match[1]))
		}
	}))
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *ruleTarget) refuse(refuses bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuses, b.refused = refuses, 0
}

func (b *ruleTarget) seen() (accepted []string, refused int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.accepted), b.refused
}

// sitesWithRule returns the nodes of a cluster whose app has one rule, and no storage settings.
func sitesWithRule(t *testing.T, nodes int, source, url string) []site {
	sites := make([]site, nodes)
	var join []string
	for i := range sites {
		sites[i] = newSite(t, filepath.Join(t.TempDir(), "data"))
		join = append(join, fmt.Sprintf("%q", sites[i].gossip))
	}
	for _, s := range sites {
		cluster := ""
		if nodes > 1 {
			cluster = fmt.Sprintf(", bootstrap_expect: %d, join: [%s]", nodes, strings.Join(join, ", "))
		}
		text := fmt.Sprintf(`node: {data_dir: %q, listen: %q, admin_listen: %q, cluster_listen: %q, gossip_listen: %q%s}
apps: [{id: demo, keys: [{key: "demo.root:geheim"}], rules: [{id: all, source: %s, target: {url: %q}}]}]
state_events: {vacated_delay: 200ms}
cluster: {partitions: 8}
log: {level: warn}
`, s.dir, s.client, s.admin, s.cluster, s.gossip, cluster, source, url)
		if err := os.WriteFile(s.file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return sites
}

func serveAll(t *testing.T, sites []site) (nodes []*process) {
	for _, s := range sites {
		nodes = append(nodes, s.serve(t))
	}
	for i, s := range sites {
		nodes[i].ready(s)
	}
	return nodes
}

// In each round, the target is down while messages are published to new channels. Signal 0 leaves the nodes running.
func TestWaitingMessagesOutlastOutagesAndSignals(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", size), func(t *testing.T) {
			t.Parallel()
			target := newRuleTarget(t, `"(?:data|type)":\s*"(m-[\w-]+|gap)"`)
			sites := sitesWithRule(t, size, "channel.message", target.url)
			nodes := serveAll(t, sites)
			var want []string
			publish := func(round, label string) {
				for i := range 5 {
					text := fmt.Sprint("m-", round, "-", label, i)
					until(t, "an acknowledged publish", func() bool { return sites[i%size].publish(fmt.Sprint(round, ":", i), text) })
					want = append(want, text)
				}
			}
			for _, signal := range []syscall.Signal{0, syscall.SIGTERM, syscall.SIGKILL} {
				for _, later := range []bool{false, true} {
					round := fmt.Sprintf("signal%d-%t", signal, later)
					target.refuse(true)
					publish(round, "waiting")
					until(t, "a refused request", func() bool { _, refused := target.seen(); return refused > 0 })
					if signal != 0 {
						for _, p := range nodes {
							p.cmd.Process.Signal(signal)
						}
						for _, p := range nodes {
							<-p.done
						}
						nodes = serveAll(t, sites)
					}
					if later {
						publish(round, "later")
					}
					target.refuse(false)
					until(t, "the messages of "+round, func() bool {
						got, _ := target.seen()
						return !slices.ContainsFunc(want, func(text string) bool { return !slices.Contains(got, text) })
					})
				}
			}
			if got, _ := target.seen(); slices.Contains(got, "gap") {
				t.Errorf("the target has received a gap item: %v", got)
			}
		})
	}
}
