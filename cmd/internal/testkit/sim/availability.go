package sim

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cluster/ring"
)

const (
	proberIP = "10.5.0.1"
	// probeWait is how long a publish may take before its channel counts as unavailable.
	probeWait = 5 * time.Second
)

// checkAvailable requires each of the nodes to be ready and to accept a publish to a channel in every partition.
func (s *Sim) checkAvailable(nodes []*Node, when string) {
	for _, problem := range s.unavailable(nodes, when) {
		s.violate("availability", "%s", problem)
	}
}

// unavailable describes each of the nodes that fails checkAvailable.
func (s *Sim) unavailable(nodes []*Node, when string) []string {
	problems := make([]string, len(nodes))
	var probes sync.WaitGroup
	for i, n := range nodes {
		probes.Go(func() {
			// Planned moves make a node unready for a moment.
			if !await(probeWait, 50*time.Millisecond, n.Ready) {
				problems[i] = fmt.Sprintf("node %d is not ready %s: %s", n.Index, when, n.whyNotReady())
			} else if err := s.publishEverywhere(n); err != nil {
				problems[i] = fmt.Sprintf("node %d is ready %s, but %v", n.Index, when, err)
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(problems, func(p string) bool { return p == "" })
}

// publishEverywhere publishes through a node to one channel in each partition.
func (s *Sim) publishEverywhere(n *Node) error {
	web := httpClient(s.Net.Host(proberIP), true)
	defer web.CloseIdleConnections()
	st, _ := n.Status()
	probed := map[uint32]bool{}
	for i := 0; len(probed) < len(st.Table); i++ {
		channel := fmt.Sprint("probe-", i)
		part := ring.Partition(ring.Hash(App, channel), len(st.Table))
		if probed[part] {
			continue
		}
		probed[part] = true
		if err := s.publishByREST(web, n, channel); err != nil {
			return fmt.Errorf("a publish to partition %d fails: %w", part, err)
		}
	}
	return nil
}

func (s *Sim) publishByREST(web *http.Client, n *Node, channel string) error {
	ctx, cancel := context.WithTimeout(s.ctx, probeWait)
	defer cancel()
	url := fmt.Sprintf("http://%s:%d/channels/%s/messages", n.IP, clientPort, channel)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(`{"data":"probe"}`))
	if err != nil {
		return err
	}
	req.SetBasicAuth(keyName, keySecret)
	req.Header.Set("Content-Type", "application/json")
	res, err := web.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusCreated {
		return fmt.Errorf("status %s", res.Status)
	}
	return nil
}
