package process

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Node is an innkeeper node with a directory of its own.
type Node struct {
	Name, Dir                      string
	Client, Admin, Cluster, Gossip string       // addresses
	In                             []string     // what to start its process with, to be in its network
	Trusting                       *http.Client // trusts the certificate of an admin listener with TLS; nil for one without

	mu  sync.Mutex
	run *Process // the one started last
}

// Web is for questions to nodes. One that hangs costs a moment; no connection outlives its answer, since what it would be
// reused for may be another process by then.
var Web = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// NewNode returns the i-th node, counted from 0, of a cluster below dir. The ports are client, admin, cluster and gossip.
func NewNode(dir string, i int, host string, ports [4]int) *Node {
	addr := func(k int) string { return fmt.Sprintf("%s:%d", host, ports[k]) }
	name := fmt.Sprint("n", i+1)
	return &Node{Name: name, Dir: filepath.Join(dir, name), Client: addr(0), Admin: addr(1), Cluster: addr(2), Gossip: addr(3)}
}

// Local returns n nodes on free ports of the loopback addresses that host names.
func Local(dir string, n int, host func(i int) string) ([]*Node, error) {
	free, err := FreePorts(4 * n)
	if err != nil {
		return nil, err
	}
	nodes := make([]*Node, n)
	for i := range nodes {
		nodes[i] = NewNode(dir, i, host(i), [4]int(free[4*i:4*i+4]))
	}
	return nodes, nil
}

// Configure writes the configuration of nodes that found a cluster. more is all of it but the section node.
func Configure(nodes []*Node, more string) error {
	var join []string
	for _, n := range nodes {
		join = append(join, n.Gossip)
	}
	if len(nodes) == 1 {
		join = nil
	}
	for _, n := range nodes {
		text := fmt.Sprintf(`node:
  data_dir: %q
  listen: %s
  admin_listen: %s
  cluster_listen: %s
  gossip_listen: %s
  join: [%s]
  bootstrap_expect: %d
%s`, filepath.Join(n.Dir, "data"), n.Client, n.Admin, n.Cluster, n.Gossip, strings.Join(join, ", "), len(nodes), more)
		if err := os.MkdirAll(n.Dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(n.config(), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Edit changes the configuration at once: a process that starts meanwhile reads the old text or the new one.
func (n *Node) Edit(change func(text string) string) error {
	text, err := os.ReadFile(n.config())
	if err != nil {
		return err
	}
	fresh := n.config() + ".new"
	if err := os.WriteFile(fresh, []byte(change(string(text))), 0o600); err != nil {
		return err
	}
	return os.Rename(fresh, n.config())
}

func (n *Node) config() string { return filepath.Join(n.Dir, "config.yaml") }

// Start runs the node. Its output goes to the file log in its directory.
func (n *Node) Start(bin string, flags ...string) error {
	// "ip netns exec" in n.In becomes the program: the process is the node.
	p, err := Start(filepath.Join(n.Dir, "log"), slices.Concat(n.In, []string{bin, "serve", "--config", n.config()}, n.AccessFlags(bin), flags)...)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.run = p
	return nil
}

// Process is the process that was started last, nil before the first.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.run
}

// Gone is closed when the process that was started last has ended; nil before the first start.
func (n *Node) Gone() <-chan struct{} {
	if p := n.Process(); p != nil {
		return p.Exited()
	}
	return nil
}

// Signal signals the process that was started last, if any.
func (n *Node) Signal(s os.Signal) error {
	if p := n.Process(); p != nil {
		return p.Signal(s)
	}
	return nil
}

// Kill ends nodes at once and waits until they are gone.
func Kill(nodes ...*Node) {
	for _, n := range nodes {
		n.Signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		if gone := n.Gone(); gone != nil {
			<-gone
		}
	}
}

// IsReady tells whether the node says so on its admin listener.
func (n *Node) IsReady() bool {
	web, url := Web, "http://"+n.Admin+"/readyz"
	if n.Trusting != nil {
		web, url = n.Trusting, "https://"+n.Admin+"/readyz"
	}
	resp, err := web.Get(url)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// AwaitReady waits until the node is ready. It fails when its process ends.
func (n *Node) AwaitReady(ctx context.Context) error {
	for !n.IsReady() {
		select {
		case <-n.Gone():
			return fmt.Errorf("%s: %w", n.Name, n.Process().Alive())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w; see %s", n.Name, ctx.Err(), filepath.Join(n.Dir, "log"))
		case <-time.After(20 * time.Millisecond): // another process has no other way to tell
		}
	}
	return nil
}
