package dialects

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/checker"
)

// centrifugo subscribes to a stream, and recovers from its position in each new session. It tracks the position as centrifuge-js does.
type centrifugo struct {
	epoch        string
	offset       uint64
	subscription int // index in Observed.Streams.Subscriptions; valid if epoch is set
}

type centrifugoConn struct {
	*client.Conn
	*centrifugo
	user *user
}

const (
	connectID = iota + 1
	subscribeID
	unsubscribeID
)

type publication struct {
	Offset uint64
	Data   struct{ N int }
}

type subscribeResult struct {
	Epoch        string
	Offset       uint64
	Recovered    bool
	Publications []publication
}

type reply struct {
	ID    int
	Error *struct {
		Code      int
		Message   string
		Temporary bool
	}
	Subscribe *subscribeResult
	Push      *struct {
		Pub                     *publication
		Unsubscribe, Disconnect *struct{ Code int }
	}
}

func (c *centrifugo) connect(ctx context.Context, u *user, addr string) (connection, error) {
	conn, err := client.Endpoint{HTTP: u.group.cfg.HTTP}.DialPath(ctx, addr, "/connection/websocket")
	return centrifugoConn{conn, c, u}, err
}

// connectionToken returns an HS256 JWT without an expiry.
func connectionToken(user string) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q}`, user))
	mac := hmac.New(sha256.New, []byte(tokenSecret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

func (c centrifugoConn) serve(ctx context.Context, confirmed func()) error {
	asked := time.Now()
	c.Send(fmt.Appendf(nil, `{"id":%d,"connect":{"token":%q}}`+"\n"+`{"id":%d,"subscribe":{"channel":%q,"recover":%t,"epoch":%q,"offset":%d}}`,
		connectID, connectionToken(c.user.id), subscribeID, c.user.channel, c.epoch != "", c.epoch, c.offset))
	for subscribed := false; ; {
		message, err := c.Read(ctx)
		if code := client.CloseCode(err); code >= 3500 && code < 4000 || code >= 4500 {
			return fmt.Errorf("%w: %w", errTerminal, err)
		} else if err != nil {
			return err
		}
		for line := range bytes.Lines(message) {
			var r reply
			switch err := json.Unmarshal(line, &r); {
			case err != nil, r.Error != nil && !r.Error.Temporary, r.Subscribe != nil && r.Subscribe.Epoch == "":
				return fmt.Errorf("%w: %s", errTerminal, line)
			case r.Error != nil:
				return fmt.Errorf("error %d: %s", r.Error.Code, r.Error.Message)
			case r.Subscribe != nil:
				subscribed = true
				c.subscribed(asked, r.Subscribe)
				confirmed()
			case r.Push == nil && r.ID == 0: // a ping
				c.Send([]byte("{}"))
			case r.Push == nil:
			case r.Push.Pub != nil && !subscribed, r.Push.Unsubscribe != nil && r.Push.Unsubscribe.Code < 2500:
				return fmt.Errorf("%w: %s", errTerminal, line)
			case r.Push.Pub != nil:
				c.user.group.record(func(o *Observed) { c.receive(o, r.Push.Pub) })
			case r.Push.Unsubscribe != nil, r.Push.Disconnect != nil:
				return fmt.Errorf("ended by the server: %s", line)
			}
		}
	}
}

func (c centrifugoConn) subscribed(asked time.Time, r *subscribeResult) {
	c.user.group.record(func(o *Observed) {
		recovered := r.Recovered && c.epoch != ""
		if !recovered {
			c.subscription = len(o.Streams.Subscriptions)
			o.Streams.Subscriptions = append(o.Streams.Subscriptions,
				checker.Subscription{Client: c.user.name, Channel: c.user.channel, Began: time.Now(), Epoch: r.Epoch, Offset: r.Offset})
		}
		c.epoch, c.offset = r.Epoch, r.Offset
		for i := range r.Publications {
			c.receive(o, &r.Publications[i])
		}
		if s := &o.Streams.Subscriptions[c.subscription]; recovered {
			s.Recoveries = append(s.Recoveries, checker.Recovery{Asked: asked, Epoch: r.Epoch, Received: len(s.Received)})
		}
	})
}

func (c *centrifugo) receive(o *Observed, p *publication) {
	s := &o.Streams.Subscriptions[c.subscription]
	s.Received, c.offset = append(s.Received, checker.Publication{Number: p.Data.N, Epoch: c.epoch, Offset: p.Offset}), p.Offset
}

func (c centrifugoConn) leave(context.Context) {
	c.Send(fmt.Appendf(nil, `{"id":%d,"unsubscribe":{"channel":%q}}`, unsubscribeID, c.user.channel))
}

// publishTimeout bounds one attempt to publish.
const publishTimeout = 3 * time.Second

// publish sends numbered messages to a stream until EndChurn. A message is retried on other nodes, with the same idempotency key, until it is
// acknowledged.
func (g *Group) publish(stream int) {
	channel, rng := streamChannel(stream), g.random(500+stream)
	for n := stream + 1; sleep(g.churn, g.cfg.Every); n += g.cfg.Channels {
		for sent := time.Now(); ; {
			nodes := g.cfg.Nodes()
			if p, ok := g.tryPublish(nodes[rng.IntN(len(nodes))], channel, n); ok {
				g.record(func(o *Observed) {
					o.Streams.Publishes = append(o.Streams.Publishes, checker.StreamPublish{Publication: p, Channel: channel, Sent: sent, Acked: time.Now()})
				})
				break
			}
			if !sleep(g.churn, min(g.cfg.Every, 250*time.Millisecond)) {
				return
			}
		}
	}
}

func (g *Group) tryPublish(addr, channel string, n int) (p checker.Publication, ok bool) {
	ctx, cancel := context.WithTimeout(g.churn, publishTimeout)
	defer cancel()
	body := fmt.Sprintf(`{"channel":%q,"data":{"n":%d},"idempotency_key":"key-%[2]d"}`, channel, n)
	err := CallCentrifugo(ctx, g.cfg.HTTP, addr, "publish", body, &p)
	p.Number = n
	return p, err == nil && p.Offset > 0
}
