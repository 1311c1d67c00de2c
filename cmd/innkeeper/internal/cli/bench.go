package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"innkeeper/actor/std/plural"
	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/load"
)

type BenchCmd struct {
	apiclient.ClientFlags
	Publishers  int           `short:"p" default:"1" placeholder:"N" help:"Number of publishers. Default: ${default}."`
	Subscribers int           `short:"s" default:"10" placeholder:"N" help:"Number of subscribers. Default: ${default}."`
	Channels    int           `default:"1" placeholder:"N" help:"Number of channels. Default: ${default}."`
	Size        int           `default:"128" placeholder:"BYTES" help:"Payload size of each message. Default: ${default}."`
	Rate        float64       `placeholder:"N" help:"Total messages per second. Default: as fast as the slowest subscriber can receive."`
	Duration    time.Duration `default:"10s" placeholder:"DURATION" help:"How long to publish. Default: ${default}."`
	JSON        bool          `name:"json" help:"Print JSON."`
}

func (BenchCmd) Help() string {
	return `The load generator shares the network with the cluster, and the CPU if both run on one machine, which affects the results. It uses new channels named bench:…, and its traffic counts toward statistics and limits. Latency is measured from publish to delivery. Set --rate for meaningful latencies, because a saturated cluster queues messages.

Examples:
  innkeeper bench
  innkeeper bench --subscribers 1000 --rate 100
  innkeeper bench -p 10 -s 1000 --channels 100 --size 1024 --duration 1m`
}

// The bounds of what may wait.
const (
	benchWindow   = 64 // messages of a channel that are on their way when nothing else bounds them
	benchBuffer   = 16 << 10
	benchSizeMin  = 20 // room for the time
	benchConnects = 30 * time.Second
	benchDrain    = 10 * time.Second // for what is on its way at the end
)

// BenchResult is what was measured.
type BenchResult struct {
	Seconds   float64 `json:"seconds"`
	Published int64   `json:"published"`
	Delivered int64   `json:"delivered"`
	Missing   int64   `json:"missing"`
	InRate    float64 `json:"published_per_second"`
	OutRate   float64 `json:"delivered_per_second"`
	P50       float64 `json:"latency_p50_ms"`
	P90       float64 `json:"latency_p90_ms"`
	P99       float64 `json:"latency_p99_ms"`
	P999      float64 `json:"latency_p999_ms"`
	Max       float64 `json:"latency_max_ms"`
}

// Run measures and prints the result; a signal ends it earlier.
func (c BenchCmd) Run(env terminal.Env) error {
	for _, v := range []struct {
		flag     string
		n, least int
	}{{"publishers", c.Publishers, 1}, {"subscribers", c.Subscribers, 1}, {"channels", c.Channels, 1}, {"size", c.Size, benchSizeMin}} {
		if v.n < v.least {
			return terminal.UsageError(fmt.Errorf("--%s: %d is out of range; it must be %d or more", v.flag, v.n, v.least))
		}
	}
	if c.Rate < 0 || c.Duration <= 0 {
		return terminal.UsageError(errors.New("--rate and --duration must be positive"))
	}
	if c.Channels > c.Subscribers {
		return terminal.UsageError(fmt.Errorf("--channels: %d is more than there are subscribers; raise --subscribers", c.Channels))
	}
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	key := base.Key
	run := &benchRun{cmd: c, env: env, began: time.Now(), name: "bench:" + strings.ToLower(rand.Text()[:8])}
	run.node = load.Node{Addr: hostPort(base.URL), Path: strings.TrimSuffix(base.Path, "/"), Query: url.Values{"key": {key}}}
	if !apiclient.IsKey(key) {
		run.node.Query = url.Values{"accessToken": {key}}
	}
	if base.Scheme == "https" {
		run.node.TLS = base.Transport().TLSClientConfig
	}
	stopped, cancel := env.UntilSignal()
	defer cancel()
	if err := run.connect(stopped); err != nil {
		if stopped.Err() != nil {
			return nil
		}
		if said, ok := errors.AsType[*load.Refusal](err); ok {
			return apiclient.ExplainKey(said.StatusCode, said, key)
		}
		return apiclient.WithRemedy(&url.Error{URL: base.String(), Err: err})
	}
	defer run.close()
	err = run.publish(stopped)
	result := run.result()
	if c.JSON {
		err = errors.Join(err, terminal.WriteJSON(env.Stdout, result))
	} else {
		err = errors.Join(err, result.print(env))
	}
	if err == nil && result.Missing > 0 {
		err = fmt.Errorf("%s did not arrive within %v of the end", plural.Count(result.Missing, "message"), benchDrain)
	}
	return err
}

// hostPort is where to dial for a URL.
func hostPort(u *url.URL) string {
	if u.Port() != "" {
		return u.Host
	}
	return u.Host + map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
}

// benchRun is a run of the command. Subscriber i and publisher i are on channel i mod channels.
type benchRun struct {
	cmd   BenchCmd
	env   terminal.Env
	node  load.Node
	name  string
	began time.Time

	pubs, subs load.Fleet
	received   load.Counters
	sent       []atomic.Int64 // by channel
	latencies  load.Latencies
	start      time.Time
	took       time.Duration
	cut        bool // by a signal, with messages on their way
}

func (b *benchRun) channel(i int) string { return fmt.Sprintf("%s-%d", b.name, i%b.cmd.Channels) }

// connect opens all connections.
func (b *benchRun) connect(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, benchConnects)
	defer cancel()
	b.received, b.sent = load.NewCounters(b.cmd.Subscribers), make([]atomic.Int64, b.cmd.Channels)
	nodes := []load.Node{b.node}
	if b.pubs, err = load.Open(ctx, nodes, b.cmd.Publishers, benchBuffer, func(int) string { return "" }, nil); err != nil {
		return err
	}
	if b.subs, err = load.Open(ctx, nodes, b.cmd.Subscribers, benchBuffer, b.channel, b.arrived); err != nil {
		b.pubs.Close()
		return err
	}
	return nil
}

func (b *benchRun) close() {
	b.pubs.Close()
	b.subs.Close()
}

// arrived is called for each delivery.
func (b *benchRun) arrived(i int, payload []byte) {
	b.received.Add(i)
	_, data, _ := bytes.Cut(payload, []byte(`"data":"`))
	digits, _, _ := bytes.Cut(data, []byte(" "))
	if at, err := strconv.ParseInt(string(digits), 10, 64); err == nil {
		b.latencies.Add(time.Since(b.began) - time.Duration(at))
	}
}

// data is a message: the time and what fills it up.
func (b *benchRun) data() string {
	at := strconv.FormatInt(int64(time.Since(b.began)), 10) + " "
	return at + strings.Repeat("x", max(0, b.cmd.Size-len(at)))
}

// publish sends for as long as asked, or until a signal, and waits for what is on its way.
func (b *benchRun) publish(stopped context.Context) error {
	ctx, cancel := context.WithTimeout(stopped, b.cmd.Duration)
	defer cancel()
	b.start = time.Now()
	progress := make(chan struct{})
	go func() {
		defer close(progress)
		b.progress(ctx)
	}()
	errs := make([]error, b.cmd.Publishers)
	var all sync.WaitGroup
	for p := range b.cmd.Publishers {
		all.Go(func() {
			if errs[p] = b.publisher(ctx, p); errs[p] != nil {
				cancel()
			}
		})
	}
	all.Wait()
	cancel()
	b.took = time.Since(b.start)
	<-progress
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if b.cut = stopped.Err() != nil; b.cut {
		return b.broken()
	}
	late, done := context.WithTimeout(stopped, benchDrain)
	defer done()
	for ch := range b.cmd.Channels {
		for i := ch; i < b.cmd.Subscribers; i += b.cmd.Channels {
			if b.received[i:i+1].Await(late, b.sent[ch].Load(), b.broken) != nil {
				return b.broken()
			}
		}
	}
	return nil
}

func (b *benchRun) broken() error { return errors.Join(b.pubs.Ended(), b.subs.Ended()) }

// publisher sends the messages of one client, at its share of the rate or as fast as the slowest subscriber of the channel
// takes them. Publishers beyond the number of channels share them; one that has several takes turns.
func (b *benchRun) publisher(ctx context.Context, p int) error {
	mine := []int{p % b.cmd.Channels}
	for ch := p + b.cmd.Publishers; ch < b.cmd.Channels; ch += b.cmd.Publishers {
		mine = append(mine, ch)
	}
	every := time.Duration(0)
	if b.cmd.Rate > 0 {
		every = time.Duration(float64(b.cmd.Publishers) / b.cmd.Rate * float64(time.Second))
	}
	offset := every * time.Duration(p) / time.Duration(b.cmd.Publishers)
	for n := 0; ctx.Err() == nil; n++ {
		ch := mine[n%len(mine)]
		if every > 0 {
			if !sleep.For(ctx, time.Until(b.start.Add(offset+time.Duration(n)*every))) {
				return nil
			}
		} else if !b.room(ctx, ch) {
			return b.broken()
		}
		b.sent[ch].Add(1)
		if err := b.pubs[p].Publish(b.channel(ch), b.data()); err != nil {
			b.sent[ch].Add(-1)
			return errors.Join(b.pubs[p].Ended(), err)
		}
	}
	return b.pubs[p].AwaitAcks(context.WithoutCancel(ctx), benchWindow)
}

// room waits until few enough messages of a channel are on their way. It returns false when ctx or a connection ended.
func (b *benchRun) room(ctx context.Context, ch int) bool {
	for i := ch; i < b.cmd.Subscribers; i += b.cmd.Channels {
		if b.received[i:i+1].Await(ctx, b.sent[ch].Load()-benchWindow, b.broken) != nil {
			return false
		}
	}
	return true
}

// progress tells a person each second how it goes.
func (b *benchRun) progress(ctx context.Context) {
	if !terminal.IsTerminal(b.env.Stderr) {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var in, out int64
	for {
		select {
		case <-tick.C:
			sent, got := b.total(), b.received.Total()
			fmt.Fprintf(terminal.Raw(b.env.Stderr), "\r\x1b[K%3.0fs  %d messages/s  %d deliveries/s  p99 %v", time.Since(b.start).Seconds(), sent-in, got-out, rounded(b.latencies.Quantile(0.99)))
			in, out = sent, got
		case <-ctx.Done():
			fmt.Fprint(terminal.Raw(b.env.Stderr), "\r\x1b[K")
			return
		}
	}
}

func (b *benchRun) total() (n int64) {
	for i := range b.sent {
		n += b.sent[i].Load()
	}
	return n
}

func (b *benchRun) result() BenchResult {
	r := BenchResult{Seconds: b.took.Seconds(), Published: b.total(), Delivered: b.received.Total()}
	for i := range b.received {
		if b.cut {
			break
		}
		r.Missing += max(0, b.sent[i%b.cmd.Channels].Load()-b.received[i:i+1].Total())
	}
	ms := func(share float64) float64 { return float64(b.latencies.Quantile(share).Microseconds()) / 1000 }
	r.InRate, r.OutRate = float64(r.Published)/r.Seconds, float64(r.Delivered)/r.Seconds
	r.P50, r.P90, r.P99, r.P999, r.Max = ms(0.5), ms(0.9), ms(0.99), ms(0.999), ms(1)
	return r
}

func rounded(d time.Duration) time.Duration { return d.Round(max(time.Microsecond, d/1000)) }

func (r BenchResult) print(env terminal.Env) error {
	out := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "published\t%d messages in %.1f s\t%.0f/s\n", r.Published, r.Seconds, r.InRate)
	fmt.Fprintf(out, "delivered\t%d messages\t%.0f/s\n", r.Delivered, r.OutRate)
	fmt.Fprintf(out, "latency\tp50 %.3g ms, p90 %.3g ms, p99 %.3g ms, p99.9 %.3g ms, max %.3g ms\n", r.P50, r.P90, r.P99, r.P999, r.Max)
	return out.Flush()
}
