package sim

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// InterruptedTransfer restarts the follower Peer after For, so that it is behind, and requests leadership transfers repeatedly. Another follower
// hangs from Delay after the first request. Finally the leader loses its quorum for a second.
const InterruptedTransfer NodeFault = "interrupted-transfer"

const (
	// writesResumeLimit is how soon after the end of a fault the cluster must accept writes.
	writesResumeLimit = 15 * time.Second
	transferHang      = 2 * time.Second
)

func (s *Sim) interruptTransfers(f Fault) {
	leader := s.Leader()
	followers := slices.DeleteFunc(slices.Clone(s.Core()), func(n *Node) bool { return n == leader })
	if leader == nil || len(followers) < 2 {
		s.note("no transfer is interrupted, because there is no leader with two followers")
		return
	}
	restarted, hung := followers[f.Peer%len(followers)], followers[(f.Peer+1)%len(followers)]
	s.note("node %d is killed", restarted.Index)
	restarted.Kill(false)
	time.Sleep(f.For)
	s.up(restarted)

	var requests sync.WaitGroup
	requests.Go(func() {
		for end := time.Now().Add(transferHang); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			s.transfer()
		}
	})
	time.Sleep(f.Delay)
	requests.Go(func() { s.pause(hung, transferHang+time.Second) })
	time.Sleep(transferHang)
	s.pause(restarted, time.Second)
	s.checkWrites("after the interrupted transfers")
	requests.Wait()

	// An interrupted transfer may show its effect only when the same node leads again.
	for tries := 0; tries < len(followers)+1 && s.Leader() != leader; tries++ {
		s.transfer()
		s.checkWrites("after a later transfer")
	}
}

// pause makes a node silent for a time.
func (s *Sim) pause(n *Node, d time.Duration) {
	s.note("node %d hangs for %v", n.Index, d)
	n.begin(Silent)
	s.Net.Pause(n.IP)
	time.Sleep(d)
	s.Net.Resume(n.IP)
	n.over(Silent)
}

// checkWrites requires the partition log to commit a change within writesResumeLimit.
func (s *Sim) checkWrites(when string) {
	ctx, cancel := context.WithTimeout(s.ctx, writesResumeLimit)
	defer cancel()
	nodes := s.Core()
	var err error
	for try := 0; ctx.Err() == nil; try++ {
		err = s.createUnusedPlan(ctx, nodes[try%len(nodes)])
		if err == nil {
			return
		}
		time.Sleep(250 * time.Millisecond)
	}
	s.violate("availability", "the cluster accepts no write for %v %s: %v", writesResumeLimit, when, err)
}

// createUnusedPlan writes to the log without an effect on any app.
func (s *Sim) createUnusedPlan(ctx context.Context, n *Node) error {
	url := fmt.Sprintf("http://%s:%d/v1/plans", n.IP, adminPort)
	body := fmt.Sprintf(`{"id":"write-probe-%d-%d"}`, n.Index, time.Since(s.began).Nanoseconds())
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := s.Reader.web.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return fmt.Errorf("node %d answers %s", n.Index, response.Status)
	}
	return nil
}
