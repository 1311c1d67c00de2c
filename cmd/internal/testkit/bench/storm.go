package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/process"
)

// storm kills one of three nodes, and measures how its TLS clients reconnect and what the other clients notice. Both brokers have the
// same channel settings, with history and recovery, and the same client.
type storm struct {
	Centrifugo string        `help:"The centrifugo program. Without it, only Innkeeper is measured." type:"path"`
	Redis      string        `help:"The redis-server program, for Centrifugo." type:"path"`
	Bin        string        `default:"bin/innkeeper" help:"The innkeeper program." type:"path"`
	Dir        string        `help:"Where servers keep their data. Default: the system's temporary directory." type:"path"`
	Clients    int           `default:"30000" help:"Clients on all three nodes together. Each server needs half as many open files."`
	Timeout    time.Duration `default:"10m" help:"Give up after this long."`
}

const (
	stormNodes = 3
	// stormCalm is how long latency is measured before the kill, and how long late deliveries are awaited after the storm.
	stormCalm = 3 * time.Second
)

// stormCluster is three running nodes. The first one is to be killed.
type stormCluster struct {
	broker // the servers are the nodes, followed by Redis
	addrs  []string
}

type stormResult struct {
	half, all      time.Duration // from the kill until the clients had reattached
	resumedTLS     int
	bystanders     int // clients of the other nodes whose subscription was interrupted
	cpu            time.Duration
	memory         int64 // before the kill
	before, during probeSummary
}

// Run measures both brokers and prints a table.
func (s *storm) Run() error {
	switch {
	case s.Clients < stormNodes:
		return fmt.Errorf("--clients: %d is out of range; it must be %d or more", s.Clients, stormNodes)
	case s.Centrifugo != "" && s.Redis == "":
		return errors.New("three nodes of Centrifugo need Redis; name its server with --redis, or run scripts/bench --storm")
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.Timeout)
	defer cancel()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	names, starters := []string{"Innkeeper"}, []func(context.Context) (*stormCluster, error){s.startInnkeeper}
	if s.Centrifugo != "" {
		names, starters = append(names, "Centrifugo with Redis"), append(starters, s.startCentrifugo)
	}
	var results []stormResult
	defer func() { // a failure does not discard the earlier result
		if len(results) > 0 {
			fmt.Printf("Machine: %s.\n\n", machine(s.Dir))
			s.print(os.Stdout, names, results)
		}
	}()
	for i, start := range starters {
		fmt.Fprintln(os.Stderr, "—", names[i])
		c, err := start(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", names[i], err)
		}
		result, err := s.measure(ctx, c)
		c.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", names[i], err)
		}
		results = append(results, result)
	}
	return nil
}

func (s *storm) measure(ctx context.Context, c *stormCluster) (r stormResult, err error) {
	each, survivors := s.Clients/stormNodes, &broker{servers: c.servers[1:]}
	var crowds []*crowdProcess
	for i, home := range c.addrs {
		fallbacks := []string{home}
		if i == 0 {
			fallbacks = c.addrs[1:] // as behind a load balancer that notices the failure immediately
		}
		crowd, err := startCrowdProcess(ctx, each, home, fallbacks)
		if err != nil {
			return r, err
		}
		defer crowd.stop()
		crowds = append(crowds, crowd)
	}
	if _, err := awaitCrowds(ctx, crowds, each, 0); err != nil {
		return r, fmt.Errorf("before the kill: %w", err)
	}

	var probes stormProbes
	var probing sync.WaitGroup
	probeCtx, stopProbes := context.WithCancel(ctx)
	defer probing.Wait()
	defer stopProbes()
	probing.Go(func() { probes.run(probeCtx, [2]string(c.addrs[1:])) })
	if err := sleep(ctx, 2*stormCalm); err != nil {
		return r, err
	}
	if early, err := awaitCrowds(ctx, crowds, each, 0); err != nil || early[0].Reattached > 0 {
		return r, errors.Join(errors.New("clients were interrupted before the kill; run the benchmark on an idle machine"), err)
	}
	if r.memory, err = c.memory(); err != nil {
		return r, err
	}

	cpuBefore, err := survivors.cpu()
	killed := time.Now()
	if err := errors.Join(err, c.servers[0].Signal(os.Kill)); err != nil {
		return r, err
	}
	if _, err := awaitCrowds(ctx, crowds, each, each); err != nil {
		return r, fmt.Errorf("after the kill: %w", err)
	}
	cpuAfter, err := survivors.cpu()
	if err := errors.Join(err, sleep(ctx, stormCalm)); err != nil {
		return r, err
	}
	final, err := awaitCrowds(ctx, crowds, each, each)
	if err != nil {
		return r, fmt.Errorf("after the storm: %w", err)
	}
	moved := final[0]
	r.half, r.all, r.resumedTLS = moved.Half.Sub(killed), moved.Last.Sub(killed), moved.ResumedTLS
	r.bystanders, r.cpu = final[1].Reattached+final[2].Reattached, cpuAfter-cpuBefore
	r.before, r.during = probes.summary(killed.Add(-stormCalm), killed.Add(-stormCalm/10)), probes.summary(killed, moved.Last)
	return r, nil
}

// awaitCrowds waits until each crowd has that many clients attached, and the first one has that many reattached.
func awaitCrowds(ctx context.Context, crowds []*crowdProcess, attached, reattached int) ([]crowdStatus, error) {
	all := make([]crowdStatus, len(crowds))
	for start, polls := time.Now(), 1; ; polls++ {
		missing := 0
		for i, crowd := range crowds {
			status, err := crowd.status()
			if err != nil {
				return nil, errors.Join(err, ctx.Err())
			}
			all[i], missing = status, missing+attached-status.Attached
		}
		if missing == 0 && all[0].Reattached >= reattached {
			return all, nil
		}
		if polls%20 == 0 {
			fmt.Fprintf(os.Stderr, "%d clients are not attached after %.0f s\n", missing, time.Since(start).Seconds())
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, fmt.Errorf("%d clients are not attached: %w", missing, err)
		}
	}
}

func (s *storm) print(w io.Writer, names []string, results []stormResult) {
	line := func(title string, cell func(i int) string) {
		fmt.Fprintf(w, "| %s |", title)
		for i := range results {
			fmt.Fprintf(w, " %s |", cell(i))
		}
		fmt.Fprintln(w)
	}
	latencies := func(p probeSummary) string {
		return fmt.Sprintf("%.1f / %.1f / %.1f ms", micros(p.p50)/1000, micros(p.p99)/1000, micros(p.max)/1000)
	}
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
	each := s.Clients / stormNodes
	line(fmt.Sprintf("%d of %d TLS clients lose their node", each, each*stormNodes), func(i int) string { return names[i] })
	line("---", func(int) string { return "---" })
	line("Half of them have reattached", func(i int) string { return seconds(results[i].half) })
	line("All have reattached", func(i int) string { return seconds(results[i].all) })
	line("TLS sessions resumed", func(i int) string { return strconv.Itoa(results[i].resumedTLS) })
	line("CPU of the remaining servers meanwhile", func(i int) string { return seconds(results[i].cpu) })
	line("Other clients that had to resubscribe", func(i int) string { return strconv.Itoa(results[i].bystanders) })
	line("Latency of other clients before: p50 / p99 / max", func(i int) string { return latencies(results[i].before) })
	line("Latency of other clients meanwhile: p50 / p99 / max", func(i int) string { return latencies(results[i].during) })
	line("Their messages that were rejected or not delivered", func(i int) string {
		return fmt.Sprintf("%d of %d", results[i].during.undelivered, results[i].during.sent)
	})
	line("Resident memory of all servers before", func(i int) string { return fmt.Sprintf("%d MB", results[i].memory>>20) })
}

// startInnkeeper puts the Raft leader first, because its failure is the worst case.
func (s *storm) startInnkeeper(ctx context.Context) (*stormCluster, error) {
	app, err := json.Marshal(centrifugoApp(true))
	if err != nil {
		return nil, err
	}
	nodes, err := startCluster(ctx, s.Bin, s.Dir, stormNodes, tuning{
		vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute, tls: true, centrifugo: app,
	})
	if err != nil {
		return nil, err
	}
	c := &stormCluster{broker: broker{stop: nodes.stop}}
	for i, n := range nodes.nodes {
		c.servers, c.addrs = append(c.servers, n.Process()), append(c.addrs, n.Client)
		leads, err := isLeader(n)
		if err != nil {
			c.stop()
			return nil, err
		}
		if leads {
			c.servers[0], c.servers[i], c.addrs[0], c.addrs[i] = c.servers[i], c.servers[0], c.addrs[i], c.addrs[0]
		}
	}
	return c, nil
}

func isLeader(n *process.Node) (bool, error) {
	res, err := process.Web.Get("http://" + n.Admin + "/cluster")
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	var status struct{ Node, Leader string }
	if err := json.NewDecoder(res.Body).Decode(&status); err != nil || status.Leader == "" {
		return false, errors.Join(fmt.Errorf("%s names no leader", n.Name), err)
	}
	return status.Node == status.Leader, nil
}

func (s *storm) startCentrifugo(ctx context.Context) (*stormCluster, error) {
	dir, err := os.MkdirTemp(s.Dir, "innkeeper-bench-")
	if err != nil {
		return nil, err
	}
	c := new(stormCluster)
	c.stop = func() {
		for _, p := range c.servers {
			p.Stop()
		}
		os.RemoveAll(dir)
	}
	if err := s.launchCentrifugo(ctx, c, dir); err != nil {
		c.stop()
		return nil, err
	}
	c.servers = append(c.servers[1:], c.servers[0]) // Redis had to start first
	return c, nil
}

func (s *storm) launchCentrifugo(ctx context.Context, c *stormCluster, dir string) error {
	cert, key := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	if _, err := process.Certify(cert, key, "127.0.0.1"); err != nil {
		return err
	}
	ports, err := process.FreePorts(1 + stormNodes)
	if err != nil {
		return err
	}
	launch := func(port int, line ...string) error {
		p, err := process.Start(filepath.Join(dir, fmt.Sprint(port, ".log")), line...)
		if err != nil {
			return err
		}
		c.servers = append(c.servers, p)
		return await(ctx, &c.broker, func() bool { return answers(port) })
	}
	redis := strconv.Itoa(ports[0])
	if err := launch(ports[0], s.Redis, "--port", redis, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", dir); err != nil {
		return err
	}
	for _, port := range ports[1:] {
		config, file := centrifugoApp(true), filepath.Join(dir, fmt.Sprint(port, ".json"))
		maps.Copy(config, map[string]any{
			"http_server": map[string]any{
				"address": "127.0.0.1", "port": strconv.Itoa(port), "tls": map[string]any{"enabled": true, "cert_pem": cert, "key_pem": key},
			},
			"engine": map[string]any{"type": "redis", "redis": map[string]any{"address": "redis://127.0.0.1:" + redis}},
			"log":    map[string]any{"level": "warn"},
		})
		text, err := json.Marshal(config)
		if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
			return err
		}
		if err := launch(port, s.Centrifugo, "--config", file); err != nil {
			return err
		}
		c.addrs = append(c.addrs, fmt.Sprint("127.0.0.1:", port))
	}
	return nil
}
