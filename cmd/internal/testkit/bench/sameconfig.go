package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// sameConfig measures one node of Centrifugo and one of Innkeeper with the same config.json and the same client. Each round starts
// new servers, so that memory from an earlier round is not reused.
func sameConfig(ctx context.Context, v *versus) error {
	const name, subscribers, messages, window, settle = "same config.json", 1000, 300, 16, 2 * time.Second
	m := match{versus: v, where: plural(1, "node")}
	if !m.wants(name) {
		return nil
	}
	listeners := min(subscribers, v.Clients)
	rows := []duel{
		{name: fmt.Sprintf("%s: resident memory of an idle connection, of %d", name, v.Clients), unit: "KB", goal: 0.1},
		{name: name + ": the same with one subscription", unit: "KB", goal: 0.1},
		{name: fmt.Sprintf("%s: CPU of a delivery to %d subscribers, %d messages in flight", name, listeners, window), unit: "µs", goal: 0.4},
		{name: fmt.Sprintf("%s: CPU of a delivery to %d subscribers, one message at a time", name, listeners), unit: "µs", goal: 0.4},
	}
	return m.each(bare, rows, func(side int, _ *broker) (figures []float64, err error) {
		b, err := startWithCentrifugoConfig(ctx, v, side)
		if err != nil {
			return nil, err
		}
		defer b.stop()
		// A first crowd makes both servers load their code and grow their runtime, which no further connection pays for.
		received := load.NewCounters(listeners)
		audience, err := b.open(ctx, listeners, func(int) string { return "bench:fanout" }, func(i int, _ []byte) { received.Add(i) })
		if err != nil {
			return nil, err
		}
		defer audience.close()

		var idle crowd
		defer func() { idle.close() }()
		var base int64
		for step, action := range []func() error{
			func() error { return nil },
			func() (err error) {
				idle, err = b.open(ctx, v.Clients, func(int) string { return "" }, func(int, []byte) {})
				return err
			},
			func() error {
				return load.InParallel(ctx, len(idle), func(ctx context.Context, i int) error { return idle[i].Attach(ctx, fmt.Sprint("bench:idle-", i%10)) })
			},
		} {
			if err := errors.Join(action(), sleep(ctx, settle)); err != nil {
				return nil, err
			}
			used, err := b.memory()
			switch {
			case err != nil:
				return nil, err
			case step == 0:
				base = used
			default:
				figures = append(figures, float64(used-base)/float64(v.Clients)/1024)
			}
		}

		sent := 0
		for _, inFlight := range []int{window, 1} {
			used, err := b.during(messages*listeners, func() error {
				for range messages {
					if err := errors.Join(received.Await(ctx, int64(sent-inFlight+1), audience.ended), audience[0].Publish("bench:fanout", payload)); err != nil {
						return err
					}
					sent++
				}
				return received.Await(ctx, int64(sent), audience.ended)
			})
			if err != nil {
				return nil, err
			}
			figures = append(figures, used)
		}
		return figures, idle.ended()
	})
}

// startWithCentrifugoConfig starts one node of either side from Centrifugo's configuration file.
func startWithCentrifugoConfig(ctx context.Context, v *versus, side int) (*broker, error) {
	if side == peer {
		return startCentrifugo(ctx, v.Centrifugo, "", v.Dir, 1)
	}
	ports, err := process.FreePorts(4)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(v.Dir, "innkeeper-bench-")
	if err != nil {
		return nil, err
	}
	b, n, file := &broker{nodes: 1}, process.NewNode(dir, 0, "127.0.0.1", [4]int(ports)), filepath.Join(dir, "config.json")
	b.stop = func() {
		for _, p := range b.servers {
			p.Stop()
		}
		os.RemoveAll(dir)
	}
	b.connect = func(ctx context.Context, _ int, onMessage func([]byte)) (speaker, error) {
		return connectCentrifugo(ctx, n.Client, onMessage)
	}
	var p *process.Process
	if err = writeCentrifugoConfig(file, ports[0], map[string]any{"type": "memory"}); err == nil {
		p, err = process.Start(filepath.Join(dir, "log"), v.Bin, "serve", "--centrifugo-config", file, "--node.data_dir", filepath.Join(dir, "data"),
			"--node.admin_listen", n.Admin, "--node.cluster_listen", n.Cluster, "--node.gossip_listen", n.Gossip)
	}
	if err == nil {
		b.servers = append(b.servers, p)
		err = await(ctx, b, func() bool { return n.IsReady() && healthy(ctx, ports[0]) })
	}
	if err != nil {
		b.stop()
		return nil, err
	}
	return b, nil
}
