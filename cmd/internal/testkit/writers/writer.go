package writers

import (
	"fmt"
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

const (
	reconnectDelay = 200 * time.Millisecond
	// pendingMax stops a writer whose node does not answer from queuing more publishes.
	pendingMax = 200
)

// writer is one client. It prefers its home node and fails over to the following ones, as SDKs do with fallback hosts.
type writer struct {
	client.Ignore
	group  *Group
	home   int
	client *client.Client

	// The client's lock guards these fields.
	at, next int      // the node of the current connection, and of the next attempt
	refused  []string // channels whose last publish was refused
}

func newWriter(g *Group, home int) *writer {
	w := &writer{group: g, home: home, next: home}
	w.client = client.New(client.Options{
		Endpoint: g.cfg.Endpoint, On: w, Next: w.nextAddr, Retry: func(bool) time.Duration { return reconnectDelay },
	})
	w.client.Connect()
	return w
}

func (w *writer) nextAddr() string {
	nodes := w.group.cfg.Nodes
	w.at, w.next = w.next, (w.next+1)%len(nodes)
	return nodes[w.at].Addr
}

func (w *writer) node() string { return w.group.cfg.Nodes[w.at].Name }

// returnHome reports whether the writer is connected to its home node and has no unanswered publish. If it is connected elsewhere, it reconnects.
func (w *writer) returnHome() bool {
	w.client.Lock()
	defer w.client.Unlock()
	if w.client.IsConnected() && w.at != w.home {
		w.next = w.home
		w.client.Drop(true)
	}
	return w.client.IsConnected() && w.client.Pending() == 0
}

func (w *writer) disconnect() {
	w.client.Lock()
	defer w.client.Unlock()
	w.client.Drop(false)
}

func (w *writer) publishAll() {
	w.client.Lock()
	defer w.client.Unlock()
	w.publish(w.group.channels)
}

func (w *writer) retryRefused() {
	w.client.Lock()
	defer w.client.Unlock()
	channels := w.refused
	w.refused = nil
	w.publish(channels)
}

// publish sends a new message to each channel. Every other message carries an ID, so that both kinds of deduplication are
// used: by message ID, and by connection and serial.
func (w *writer) publish(channels []string) {
	if !w.client.IsConnected() || w.client.Pending() > pendingMax {
		return
	}
	for _, channel := range channels {
		var index int
		var id string
		w.group.record(func(c *checker.Containment) {
			index = len(c.Publishes)
			id = fmt.Sprintf("m%d", index)
			c.Publishes = append(c.Publishes, checker.Publish{ID: id, Channel: channel, Node: w.node(), Sent: time.Now()})
		})
		m := frame.Message{Kind: frame.StringData, Data: []byte(id)}
		if index/len(w.group.channels)%2 == 0 {
			m.ID = id
		}
		w.client.Publish(channel, m).Tag = index
	}
}

// Connected implements client.Events. A connection that was not resumed cannot retry its publishes without duplicating them.
func (w *writer) Connected(_ *wire.ProtocolMessage, resumed bool) {
	if !resumed {
		w.client.Abandon()
	}
}

// Disconnected implements client.Events.
func (w *writer) Disconnected(cause client.Cause, reason string) {
	if cause != client.ByClient {
		w.group.record(func(c *checker.Containment) {
			c.Disconnects = append(c.Disconnects, checker.Disconnect{Node: w.node(), Reason: reason, At: time.Now()})
		})
	}
}

// Answered implements client.Events.
func (w *writer) Answered(p *client.Publish, _ []string, err *errcode.Error) {
	w.group.record(func(c *checker.Containment) {
		if err != nil {
			c.Publishes[p.Tag].Refusal = err.Error()
		} else {
			c.Publishes[p.Tag].Acked = time.Now()
		}
	})
	if err != nil && !slices.Contains(w.refused, p.Channel) {
		w.refused = append(w.refused, p.Channel)
	}
}
