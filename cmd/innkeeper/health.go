package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
)

// healthTimeout is less than what container engines and orchestrators usually give a health check.
const healthTimeout = 4 * time.Second

type healthCmd struct {
	trustFlags
	Admin string `placeholder:"HOST:PORT" help:"Admin address of the node. Default: node.admin_listen from INNKEEPER_CONFIG or the environment, or else 127.0.0.1:8180."`
	JSON  bool   `name:"json" help:"Print JSON."`
	Live  bool   `help:"Check only that the process responds, not that it is ready."`
}

func (healthCmd) Help() string {
	return `Use this command as a container health check. It exits with code 0 if the node is ready or, with --live, if the process responds. Otherwise it prints the reason and exits with code 1.

Use --live if your orchestrator restarts unhealthy containers, as Docker Swarm does. A restart does not help a node that is waiting for a quorum.`
}

// Run asks the node and prints its answer.
func (c healthCmd) Run(w world) error {
	addr, path := c.Admin, "/readyz"
	if addr == "" {
		addr = localAdmin(w)
	}
	if c.Live {
		path = "/healthz"
	}
	base, err := c.open(w, "admin", addr)
	if err != nil {
		return err
	}
	if c.Admin == "" || onThisMachine(base.URL) {
		// The certificate is for others, and may be about to be replaced. Nothing is told to the node.
		transport := base.http.Transport.(*http.Transport)
		transport.TLSClientConfig, transport.Proxy = &tls.Config{InsecureSkipVerify: true}, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout)
	defer cancel()
	res, err := c.ask(ctx, base.at(path))
	if err == nil && res.StatusCode == http.StatusBadRequest && !strings.Contains(addr, "://") {
		res.Body.Close()
		base.Scheme = "https" // the answer of a listener with TLS
		res, err = c.ask(ctx, base.at(path))
	}
	if err != nil {
		return c.say(w, []string{"the node does not answer"}, fmt.Errorf("the node does not answer: %w", withRemedy(err)))
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusOK {
		return c.say(w, nil, nil)
	}
	body, _ := io.ReadAll(io.LimitReader(res.Body, answerMax))
	var said struct{ Reasons []string }
	if json.Unmarshal(body, &said) == nil && len(said.Reasons) > 0 {
		return c.say(w, said.Reasons, errors.New("not ready: "+strings.Join(said.Reasons, "; ")))
	}
	err = refusalOf(res, body)
	return c.say(w, []string{err.Error()}, err)
}

// say prints the result and returns err.
func (c healthCmd) say(w world, reasons []string, err error) error {
	var failed error
	switch {
	case c.JSON:
		failed = writeJSON(w.stdout, map[string]any{"healthy": err == nil, "reasons": append([]string{}, reasons...)})
	case err == nil:
		_, failed = fmt.Fprintln(w.stdout, "healthy")
	}
	return cmp.Or(err, failed)
}

func (healthCmd) ask(ctx context.Context, at remote) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return nil, err
	}
	return at.http.Do(r)
}

// localAdmin is where the node of this environment has its admin listener. A configuration that cannot be read, as while it is
// being edited, says nothing about a node that runs.
func localAdmin(w world) string {
	listen := w.variable("INNKEEPER_NODE_ADMIN_LISTEN")
	if listen == "" {
		cfg, err := config.Load(w.variable(config.FileEnv), w.environ, nil)
		if err != nil {
			cfg = config.Default()
		}
		listen = cfg.Node.AdminListen
	}
	return cmp.Or(node.Reachable(listen, "127.0.0.1:0"), listen)
}
