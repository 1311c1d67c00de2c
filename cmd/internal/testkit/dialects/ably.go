package dialects

import (
	"context"
	"fmt"
	"net/url"

	"innkeeper/channel/frame"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

// ably enters the presence set of a channel that Pusher clients use too. It never resumes a connection.
type ably struct{}

type ablyConn struct {
	*client.Conn
	channel, user string
}

func (ably) connect(ctx context.Context, u *user, addr string) (connection, error) {
	cfg := u.group.cfg
	conn, err := client.Endpoint{HTTP: cfg.HTTP, Key: cfg.Key, Params: url.Values{"clientId": {u.id}}}.Dial(ctx, addr)
	return ablyConn{conn, u.channel, u.id}, err
}

func (c ablyConn) serve(ctx context.Context, confirmed func()) error {
	for entered := false; ; {
		pm, err := c.Receive(ctx)
		if err != nil {
			return err
		}
		switch pm.Action {
		case wire.ActionConnected:
			c.Send(wire.AppendAttach(nil, c.Format, &wire.Attach{Channel: c.channel}))
		case wire.ActionAttached:
			if !entered {
				entered = true
				c.Send(wire.AppendClientPresence(nil, c.Format, c.channel, 0, frame.Member{Action: frame.Enter, ClientID: c.user}))
			}
		case wire.ActionAck:
			confirmed()
		case wire.ActionNack, wire.ActionError, wire.ActionDetached, wire.ActionDisconnected, wire.ActionClosed:
			return fmt.Errorf("%v: %v", pm.Action, pm.Error)
		}
	}
}

func (c ablyConn) leave(context.Context) { c.Send(wire.AppendClose(nil, c.Format)) }
