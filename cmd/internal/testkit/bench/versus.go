package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// versus measures Innkeeper and another broker under the same load, in turns on the same machine.
type versus struct {
	Centrifugo string        `help:"The centrifugo program." type:"path"`
	Redis      string        `help:"The redis-server program, for Centrifugo on three nodes." type:"path"`
	Other      string        `help:"Another innkeeper program, instead of Centrifugo." type:"path"`
	Bin        string        `default:"bin/innkeeper" help:"The innkeeper program." type:"path"`
	Dir        string        `help:"Where servers keep their data. Default: the system's temporary directory." type:"path"`
	Rounds     int           `default:"5" help:"How often each figure is measured on both sides. The median counts."`
	Nodes      []int         `default:"3,1" help:"On how many nodes to measure."`
	Only       string        `help:"Measure only cases whose name contains this."`
	Clients    int           `default:"10000" help:"Connections in the cases with the same config.json."`
	Timeout    time.Duration `default:"20m" help:"Give up after this long."`

	names [3]string // of the sides
	rows  []duel
}

// What Innkeeper does when a channel is left is to happen while it is measured.
const vacatedDelay, idleClose = 50 * time.Millisecond, time.Second

// The sides. The bare cluster takes part where a message has the same hops on it as with Innkeeper.
const (
	peer = iota
	innkeeper
	bare
)

// duel is one line of the table: what a case took on each side, and the wanted ratio at most of Innkeeper to the peer.
type duel struct {
	name, unit string
	took       [3]float64 // 0: not measured
	goal       float64
}

// broker is a number of servers with the same channels.
type broker struct {
	servers []*process.Process
	connect func(ctx context.Context, node int, onMessage func(payload []byte)) (speaker, error)
	nodes   int
	stop    func()
}

// speaker is a client of a broker.
type speaker interface {
	Attach(ctx context.Context, channel string) error
	Detach(ctx context.Context, channel string) error
	Publish(channel, data string) error
	Ended() error
	Close()
}

// cpu is what all servers have used so far.
func (b *broker) cpu() (total time.Duration, err error) {
	for _, p := range b.servers {
		used, err := p.CPU()
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// during is the CPU of all servers while fn runs, in µs for each of n.
func (b *broker) during(n int, fn func() error) (float64, error) {
	before, err := b.cpu()
	if err != nil {
		return 0, err
	}
	if err := fn(); err != nil {
		for _, p := range b.servers {
			err = errors.Join(err, p.Alive())
		}
		return 0, err
	}
	after, err := b.cpu()
	return micros(after-before) / float64(n), err
}

// memory is the resident memory of all servers.
func (b *broker) memory() (total int64, err error) {
	for _, p := range b.servers {
		used, err := p.Memory()
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// open connects n clients, client i to node i, and attaches it to channel(i) unless that is "".
func (b *broker) open(ctx context.Context, n int, channel func(i int) string, onMessage func(i int, payload []byte)) (crowd, error) {
	c := make(crowd, n)
	err := load.InParallel(ctx, n, func(ctx context.Context, i int) (err error) {
		if c[i], err = b.connect(ctx, i%b.nodes, func(p []byte) { onMessage(i, p) }); err != nil {
			return err
		}
		if name := channel(i); name != "" {
			return c[i].Attach(ctx, name)
		}
		return nil
	})
	if err != nil {
		c.close()
	}
	return c, err
}

type crowd []speaker

func (c crowd) close() {
	for _, s := range c {
		if s != nil {
			s.Close()
		}
	}
}

func (c crowd) ended() error {
	for _, s := range c {
		if err := s.Ended(); err != nil {
			return err
		}
	}
	return nil
}

// Run measures all cases and prints a table.
func (v *versus) Run() error {
	ctx, cancel := context.WithTimeout(context.Background(), v.Timeout)
	defer cancel()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	v.names = [3]string{"Centrifugo", "Innkeeper", "bare server"}
	if v.Other != "" {
		v.names[peer] = "other"
	}
	switch {
	case v.Rounds < 1:
		return fmt.Errorf("--rounds: %d is out of range; it must be 1 or more", v.Rounds)
	case v.Clients < 1:
		return fmt.Errorf("--clients: %d is out of range; it must be 1 or more", v.Clients)
	case v.Other == "" && v.Centrifugo == "":
		return errors.New("there is nothing to compare with; run scripts/bench --peer, or name a program with --centrifugo or --other")
	case v.Other == "" && v.Redis == "" && slices.Max(v.Nodes) > 1:
		return errors.New("several nodes of Centrifugo need Redis; name its server with --redis, or measure on one node with --nodes 1")
	case slices.Min(v.Nodes) < 1:
		return fmt.Errorf("--nodes: %d is out of range; it must be 1 or more", slices.Min(v.Nodes))
	}
	for _, nodes := range v.Nodes {
		if err := v.on(ctx, nodes); err != nil {
			return err
		}
	}
	if v.Other == "" && slices.Contains(v.Nodes, 1) {
		if err := sameConfig(ctx, v); err != nil {
			return err
		}
	}
	fmt.Printf("Machine: %s.\n\n| case | %s | Innkeeper | ratio | goal | %s |\n| --- | --- | --- | --- | --- | --- |\n", machine(v.Dir), v.names[peer], v.names[bare])
	for _, r := range v.rows {
		ratio, floor := r.took[innkeeper]/r.took[peer], "–"
		if r.took[bare] > 0 {
			floor = fmt.Sprintf("%.3g %s", r.took[bare], r.unit)
		}
		fmt.Printf("| %s | %.3g %s | %.3g %s | %.2f × | ≤ %g × %s | %s |\n", r.name, r.took[peer], r.unit, r.took[innkeeper], r.unit, ratio, r.goal, met(ratio <= r.goal), floor)
	}
	return nil
}

// start starts the servers of one side.
func (v *versus) start(ctx context.Context, side, nodes int) (*broker, error) {
	bin := v.Bin
	switch {
	case side == bare:
		return startBare(ctx, v.Dir, nodes)
	case side == peer && v.Other == "":
		return startCentrifugo(ctx, v.Centrifugo, v.Redis, v.Dir, nodes)
	case side == peer:
		bin = v.Other
	}
	c, err := startCluster(ctx, bin, v.Dir, nodes, tuning{vacatedDelay: vacatedDelay, idleClose: idleClose, retention: 2 * time.Minute})
	if err != nil {
		return nil, err
	}
	b := &broker{nodes: nodes, stop: c.stop}
	for _, n := range c.nodes {
		b.servers = append(b.servers, n.Process())
	}
	b.connect = func(ctx context.Context, node int, onMessage func([]byte)) (speaker, error) {
		client, err := connect(ctx, c.client[node], 4<<10, onMessage)
		if err != nil {
			return nil, err // not a speaker that is a nil *load.Client
		}
		return client, nil
	}
	return b, nil
}

// match is all sides on the same number of nodes.
type match struct {
	*versus
	where string
	sides [3]*broker
}

// on measures on so many nodes.
func (v *versus) on(ctx context.Context, nodes int) error {
	m := match{versus: v, where: plural(nodes, "node")}
	for side := range m.sides {
		b, err := v.start(ctx, side, nodes)
		if err != nil {
			return fmt.Errorf("%s: %w", v.names[side], err)
		}
		defer b.stop()
		m.sides[side] = b
	}
	cases := []func(context.Context) error{m.small}
	if nodes == 1 {
		cases = append(cases, m.connections)
	} else {
		cases = append(cases, m.fast, m.cycles)
	}
	for _, c := range cases {
		if err := c(ctx); err != nil {
			return err
		}
	}
	return nil
}

// wants says whether a case was chosen.
func (m *match) wants(name string) bool { return strings.Contains(name, m.Only) }

// each measures figures on the first sides in turns, and adds a row with the medians of each.
func (m *match) each(sides int, rows []duel, measure func(side int, b *broker) ([]float64, error)) error {
	took := make([][3][]float64, len(rows))
	for round := range m.Rounds {
		for turn := range sides {
			side := (round + turn) % sides
			figures, err := measure(side, m.sides[side])
			if err != nil {
				return fmt.Errorf("%s, %s, %s: %w", rows[0].name, m.where, m.names[side], err)
			}
			for i, f := range figures {
				took[i][side] = append(took[i][side], f)
			}
		}
	}
	for i, r := range rows {
		for side := range sides {
			r.took[side] = middle(took[i][side])
		}
		r.name += ", " + m.where
		m.rows = append(m.rows, r)
		fmt.Fprintf(os.Stderr, "%s: %.4g %s\n", r.name, r.took[:sides], r.unit)
	}
	return nil
}

// small measures channels with one subscriber each.
func (m *match) small(ctx context.Context) error {
	const steady, quiet = "600 channels × 1 subscriber, 3,000 messages/s", "600 channels × 1 subscriber, one message at a time"
	if !m.wants(steady) && !m.wants(quiet) {
		return nil
	}
	runs, end, err := m.startSmall(ctx, len(m.sides), 600, 1)
	defer end()
	if err != nil {
		return err
	}
	figures := func(name string) []duel {
		return []duel{{name: name + ": CPU of a message", unit: "µs", goal: 0.7}, {name: name + ": publish → heard, p50", unit: "ms", goal: 0.8}, {name: name + ": publish → heard, p99", unit: "ms", goal: 0.8}}
	}
	measure := func(n int, publish func(r *smallRun) error) func(int, *broker) ([]float64, error) {
		return func(side int, b *broker) ([]float64, error) {
			r := runs[side]
			r.took = &load.Latencies{}
			used, err := b.during(n, func() error { return publish(r) })
			return []float64{used, millis(r.took.Quantile(0.5)), millis(r.took.Quantile(0.99))}, err
		}
	}
	if m.wants(steady) {
		const n, rate = 9000, 3000
		err = m.each(len(m.sides), figures(steady), measure(n, func(r *smallRun) error { return r.paced(ctx, n, rate) }))
	}
	if err == nil && m.wants(quiet) {
		const n = 1200
		err = m.each(len(m.sides), figures(quiet), measure(n, func(r *smallRun) error { return r.oneByOne(ctx, n) }))
	}
	return err
}

// startSmall begins a run on each of the first sides, and warms it.
func (m *match) startSmall(ctx context.Context, sides, channels, each int) (runs [3]*smallRun, end func(), err error) {
	end = func() {
		for _, r := range runs {
			if r != nil {
				r.close()
			}
		}
	}
	for side, b := range m.sides[:sides] {
		if runs[side], err = startSmall(ctx, b, channels, each); err == nil {
			err = runs[side].paced(ctx, 5*channels, 3000)
		}
		if err != nil {
			return runs, end, fmt.Errorf("%s: %w", m.names[side], err)
		}
	}
	return runs, end, nil
}

// fast measures what a delivery costs at full speed.
func (m *match) fast(ctx context.Context) error {
	const name, channels, subscribers, rounds = "200 channels × 3 subscribers, as fast as it goes: CPU of a delivery", 200, 3, 100
	if !m.wants(name) {
		return nil
	}
	runs, end, err := m.startSmall(ctx, bare, channels, subscribers)
	defer end()
	if err != nil {
		return err
	}
	return m.each(bare, []duel{{name: name, unit: "µs", goal: 0.3}}, func(side int, b *broker) ([]float64, error) {
		used, err := b.during(channels*subscribers*rounds, func() error { return runs[side].closedLoop(ctx, rounds, spreadWindow) })
		return []float64{used}, err
	})
}

// cycles measures what it costs to attach to a channel that nobody else uses, and to leave it.
func (m *match) cycles(ctx context.Context) error {
	const name, clients, cycles = "attach + detach of a fresh channel: CPU", 128, 40
	if !m.wants(name) {
		return nil
	}
	var crowds [2]crowd
	defer func() { crowds[0].close(); crowds[1].close() }()
	for side, b := range m.sides[:bare] {
		var err error
		if crowds[side], err = b.open(ctx, clients, func(int) string { return "" }, func(int, []byte) {}); err != nil {
			return err
		}
	}
	turn := 0
	return m.each(bare, []duel{{name: name, unit: "µs", goal: 0.8}}, func(side int, b *broker) ([]float64, error) {
		turn++
		used, err := b.during(clients*cycles, func() error {
			ended := make(chan error, clients)
			for i, c := range crowds[side] {
				go func() {
					var err error
					for n := 0; n < cycles && err == nil; n++ {
						name := fmt.Sprintf("bench:cycle-%d-%d-%d", turn, i, n)
						err = errors.Join(c.Attach(ctx, name), c.Detach(ctx, name))
					}
					ended <- err
				}()
			}
			var err error
			for range clients {
				err = errors.Join(err, <-ended)
			}
			return errors.Join(err, sleep(ctx, 2*idleClose)) // what follows belongs to the cycle
		})
		return []float64{used}, err
	})
}

// connections measures clients that come and stay.
func (m *match) connections(ctx context.Context) error {
	const name, n = "connect + attach, each to a channel of its own", 1000
	if !m.wants(name) {
		return nil
	}
	var all [2]crowd
	defer func() { all[0].close(); all[1].close() }()
	return m.each(bare, []duel{{name: name + ": CPU", unit: "µs", goal: 0.5}, {name: name + ": resident memory", unit: "KB", goal: 0.17}}, func(side int, b *broker) ([]float64, error) {
		before, err := b.memory()
		if err != nil {
			return nil, err
		}
		used, err := b.during(n, func() error {
			first := len(all[side])
			c, err := b.open(ctx, n, func(i int) string { return fmt.Sprintf("bench:own-%d", first+i) }, func(int, []byte) {})
			all[side] = append(all[side], c...)
			return errors.Join(err, sleep(ctx, idleClose))
		})
		if err != nil {
			return nil, err
		}
		after, err := b.memory()
		return []float64{used, float64(after-before) / n / 1024}, err
	})
}

func middle[N cmp.Ordered](all []N) N {
	slices.Sort(all)
	return all[len(all)/2]
}

// smallRun is a few subscribers on each of many channels, and a publisher on each node.
type smallRun struct {
	channels, each int
	subs, pubs     crowd
	received       load.Counters // those of a channel are neighbours
	took           *load.Latencies
	began          time.Time
	sent           int
}

func startSmall(ctx context.Context, b *broker, channels, each int) (_ *smallRun, err error) {
	r := &smallRun{channels: channels, each: each, received: load.NewCounters(channels * each), took: &load.Latencies{}, began: time.Now()}
	if r.subs, err = b.open(ctx, channels*each, func(i int) string { return r.name(i / each) }, r.heard); err != nil {
		return nil, err
	}
	if r.pubs, err = b.open(ctx, 3, func(int) string { return "" }, func(int, []byte) {}); err != nil {
		r.subs.close()
		return nil, err
	}
	return r, nil
}

func (r *smallRun) name(ch int) string { return fmt.Sprintf("bench:small-%d-%d", r.each, ch) }

// heard counts a message and how long it took. Its data begins with the time at which it was sent.
func (r *smallRun) heard(i int, payload []byte) {
	if _, data, ok := bytes.Cut(payload, []byte("sent@")); ok {
		at, _, _ := bytes.Cut(data, []byte(" "))
		if ns, err := strconv.ParseInt(string(at), 10, 64); err == nil {
			r.took.Add(time.Since(r.began) - time.Duration(ns))
		}
	}
	r.received.Add(i)
}

// publish sends the next message. The publisher changes from round to round: near a channel's owner and far from it.
func (r *smallRun) publish() error {
	ch, round := r.sent%r.channels, r.sent/r.channels
	r.sent++
	return r.pubs[(ch+round)%len(r.pubs)].Publish(r.name(ch), fmt.Sprintf("sent@%d %s", time.Since(r.began), payload))
}

func (r *smallRun) broken() error { return errors.Join(r.pubs.ended(), r.subs.ended()) }

func (r *smallRun) close() { r.pubs.close(); r.subs.close() }

// paced publishes n messages evenly, so many a second. n is a multiple of the number of channels.
func (r *smallRun) paced(ctx context.Context, n, rate int) error {
	start := time.Now()
	for i := range n {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		if err := r.publish(); err != nil {
			return err
		}
	}
	return r.received.Await(ctx, int64(r.sent/r.channels), r.broken)
}

// oneByOne publishes each message when the one before was heard and a moment has passed.
func (r *smallRun) oneByOne(ctx context.Context, n int) error {
	for range n {
		ch := r.sent % r.channels
		if err := r.publish(); err != nil {
			return err
		}
		if err := r.received[ch*r.each:][:r.each].Await(ctx, int64((r.sent-1)/r.channels+1), r.broken); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// closedLoop publishes as fast as the slowest subscriber of each channel allows.
func (r *smallRun) closedLoop(ctx context.Context, rounds, window int) error {
	for range rounds * r.channels {
		ch, round := r.sent%r.channels, r.sent/r.channels
		if err := r.received[r.each*ch:][:r.each].Await(ctx, int64(round-window+1), r.broken); err != nil {
			return err
		}
		if err := r.publish(); err != nil {
			return err
		}
	}
	return r.received.Await(ctx, int64(r.sent/r.channels), r.broken)
}
