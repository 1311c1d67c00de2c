package overload

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

const (
	quietChannels = 11 // a prime, so that every node publishes to every channel
	quietEvery    = 25 * time.Millisecond
)

func (r *run) quietChannel(message int) string {
	if message%quietChannels == 0 {
		return r.neighbor
	}
	return fmt.Sprint(r.prefix, message%quietChannels)
}

// findNeighbor returns a channel of QuietApp in the partition of the first loud channel, so that the two apps share an owner and its links.
// Channels with arbitrary names would all be on other nodes in about 1% of the runs on three nodes.
func (r *run) findNeighbor() string {
	const partitions = 1 << 12 // each smaller power of two consists of whole partitions of these
	want := ring.Partition(ring.Hash(LoudApp, r.loudChannel(0)), partitions)
	for i := 0; ; i++ {
		if name := fmt.Sprint(r.prefix, "neighbor-", i); ring.Partition(ring.Hash(QuietApp, name), partitions) == want {
			return name
		}
	}
}

// quietClient is the client of QuietApp on one node. It subscribes to all channels.
type quietClient struct {
	client.Ignore
	run  *run
	node int
}

func (r *run) startQuiet(ctx context.Context, running *sync.WaitGroup) (clients group) {
	var channels []string
	for i := range quietChannels {
		channels = append(channels, r.quietChannel(i))
	}
	for node := range r.Nodes {
		clients = append(clients, r.connect(ctx, running, QuietKey, node, quietClient{run: r, node: node}, channels...))
	}
	return clients
}

// publishQuietly lets the clients take turns.
func (r *run) publishQuietly(ctx context.Context, clients group) {
	for i := 0; ctx.Err() == nil; i++ {
		c := clients[i%len(clients)]
		c.Lock()
		r.record(func(rep *Report) {
			rep.quiet = append(rep.quiet, quietMessage{sent: time.Now(), latencies: make([]time.Duration, len(clients))})
		})
		c.Publish(r.quietChannel(i), frame.Message{Kind: frame.StringData, Data: []byte(strconv.Itoa(i))}).Tag = i
		c.Unlock()
		time.Sleep(quietEvery)
	}
}

// Disconnected implements client.Events.
func (q quietClient) Disconnected(cause client.Cause, reason string) {
	if cause != client.ByClient {
		q.run.problem("the quiet client of node %d was disconnected: %s", q.node, reason)
	}
}

// Attached implements client.Events.
func (q quietClient) Attached(_ *client.Channel, pm *wire.ProtocolMessage, again bool) {
	if again {
		q.run.problem("the quiet client of node %d lost continuity: %v", q.node, pm.Error)
	}
}

// Answered implements client.Events.
func (q quietClient) Answered(p *client.Publish, _ []string, err *errcode.Error) {
	if err != nil {
		q.run.problem("a quiet publish through node %d failed: %v", q.node, err)
	}
	q.run.record(func(rep *Report) { rep.quiet[p.Tag].acked = err == nil })
}

// Received implements client.Events.
func (q quietClient) Received(_ *client.Channel, pm *wire.ProtocolMessage) {
	for _, m := range pm.Messages {
		i, _ := strconv.Atoi(string(m.Data))
		duplicate := false
		q.run.record(func(rep *Report) {
			sent := &rep.quiet[i]
			if duplicate = sent.latencies[q.node] != 0; !duplicate {
				sent.latencies[q.node] = max(1, time.Since(sent.sent))
			}
		})
		if duplicate {
			q.run.problem("the quiet client of node %d received message %d twice", q.node, i)
		}
	}
}

// readQuietHistory notes which messages the cluster still has.
func (r *run) readQuietHistory(ctx context.Context) error {
	r.record(func(rep *Report) {
		for i := range rep.quiet {
			rep.quiet[i].due = rep.quiet[i].acked
		}
	})
	for i := range quietChannels {
		for query := "limit=1000"; query != ""; {
			var page []struct{ Data string }
			header, err := r.endpoint(QuietKey).Call(ctx, "GET", r.Nodes[0].Client, "/channels/"+r.quietChannel(i)+"/messages?"+query, &page)
			if err != nil {
				return err
			}
			for _, m := range page {
				i, _ := strconv.Atoi(m.Data)
				r.record(func(rep *Report) { rep.quiet[i].kept = true })
			}
			query = client.NextPage(header).Encode()
		}
	}
	return nil
}
