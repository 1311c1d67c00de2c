package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	sdk "innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/process"
)

// tuning is what a scenario sets differently from the defaults.
type tuning struct {
	vacatedDelay, idleClose time.Duration
	retention               time.Duration // of messages; 0 keeps none
	secrets                 []string      // of the cluster
	tls                     bool          // for clients
	persist                 bool          // messages are kept on disk
	mutable                 bool          // the namespaces ai and stored allow appends, and the latter is persisted
	conflates               bool          // the namespace prices has conflation, with an interval of one second
	memberEvents            bool
	rules                   string // of the app, as a YAML list without brackets
	pusher                  bool   // the app serves Pusher clients; see pusherApp
	centrifugo              []byte // the app's Centrifugo settings as JSON; nil if it does not serve such clients
}

// cluster is one or several nodes, each a process.
type cluster struct {
	bin, dir string
	nodes    []*process.Node
	client   []string // addresses, with overTLS before them if clients speak TLS
}

// startCluster starts n nodes and waits until all are ready.
func startCluster(ctx context.Context, bin, dir string, n int, t tuning) (*cluster, error) {
	dir, err := os.MkdirTemp(dir, "innkeeper-bench-")
	if err != nil {
		return nil, err
	}
	c := &cluster{bin: bin, dir: dir}
	served := "" // more of the section node
	if t.tls {
		cert, key := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
		served = fmt.Sprintf("  tls: {cert_file: %q, key_file: %q}\n", cert, key)
		_, err = process.Certify(cert, key, "127.0.0.1")
	}
	if err == nil {
		c.nodes, err = process.Local(dir, n, func(int) string { return "127.0.0.1" })
	}
	namespaces := ""
	if t.persist {
		namespaces = "{id: bench, persist: 24h}"
	}
	if t.mutable {
		namespaces = "{id: ai, mutable_messages: true}, {id: stored, mutable_messages: true, persist: 24h}"
	}
	if t.conflates {
		namespaces = "{id: prices, conflation_enabled: true, conflation_interval: 1s}"
	}
	features := ""
	if t.memberEvents {
		features = "member_events: true, "
	}
	if t.rules != "" {
		features += fmt.Sprintf("rules: [%s], ", t.rules)
	}
	if t.centrifugo != nil {
		features += fmt.Sprintf("centrifugo: %s, ", t.centrifugo)
	}
	if t.pusher {
		features += fmt.Sprintf("pusher: {app_id: %q, key: %q, secret: %q}, ", pusherApp.ID, pusherApp.Key, pusherApp.Secret)
		namespaces = fmt.Sprintf("{id: presence, presence_members: %d}", crowdUsers)
	}
	if err == nil {
		err = process.Configure(c.nodes, fmt.Sprintf(`%sapps: [{id: demo, %skeys: [{key: %q, capability: {"[*]*": ["*"]}}], namespaces: [%s]}]
state_events: {vacated_delay: %v, loss_grace: 0s}
channels: {idle_close: %v, retention: %v}
cluster: {secrets: [%s]}
outbound: {allow_private: [127.0.0.1]}
log: {level: warn}
`, served, features, key, namespaces, t.vacatedDelay, t.idleClose, t.retention, strings.Join(t.secrets, ", ")))
	}
	for _, node := range c.nodes {
		if err == nil {
			err = node.Start(bin)
		}
		addr := node.Client
		if t.tls {
			addr = overTLS + addr
		}
		c.client = append(c.client, addr)
	}
	if err == nil {
		err = c.awaitReady(ctx)
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (c *cluster) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// stop ends all processes and removes their data.
func (c *cluster) stop() {
	for _, n := range c.nodes {
		n.Signal(os.Interrupt)
	}
	for _, n := range c.nodes {
		if p := n.Process(); p != nil {
			p.Stop()
		}
	}
	os.RemoveAll(c.dir)
}

// cpu is the time that all nodes have used so far.
func (c *cluster) cpu() (total time.Duration, err error) {
	for _, n := range c.nodes {
		used, err := n.Process().CPU()
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// during measures the CPU that all nodes use while fn runs.
func (c *cluster) during(fn func() error) (used, took time.Duration, err error) {
	before, err := c.cpu()
	if err != nil {
		return 0, 0, err
	}
	start := time.Now()
	if err := fn(); err != nil {
		for _, n := range c.nodes {
			if ended := n.Process().Alive(); ended != nil {
				err = ended
			}
		}
		return 0, 0, err
	}
	took = time.Since(start)
	after, err := c.cpu()
	return after - before, took, err
}

// lastEvent is the seq of the newest state event.
func (c *cluster) lastEvent(ctx context.Context) (uint64, error) {
	var page struct{ Last uint64 }
	if _, err := (sdk.Endpoint{Key: key}).Call(ctx, "GET", c.client[0], "/events?after=0&limit=1", &page); err != nil {
		return 0, err
	}
	return page.Last, nil
}

// awaitEvents waits until the newest state event has at least this seq.
func (c *cluster) awaitEvents(ctx context.Context, seq uint64) error {
	for {
		last, err := c.lastEvent(ctx)
		if err != nil {
			return err
		}
		if last >= seq {
			return nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("only %d of %d state events: %w", last, seq, ctx.Err())
		}
	}
}
