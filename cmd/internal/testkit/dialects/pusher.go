package dialects

import (
	"context"
	"fmt"
	"strings"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/pusherclient"
)

// pusher subscribes to a presence channel.
type pusher struct{}

type pusherConn struct {
	*pusherclient.Client
	channel, user string
}

func (pusher) connect(ctx context.Context, u *user, addr string) (connection, error) {
	app := pusherclient.App{ID: PusherAppID, Key: PusherKey, Secret: PusherSecret, URL: "http://" + addr, HTTP: u.group.cfg.HTTP}
	conn, err := app.Dial(ctx, "protocol=7")
	return pusherConn{conn, strings.Replace(u.channel, ":", "-", 1), u.id}, err
}

func (c pusherConn) serve(ctx context.Context, confirmed func()) error {
	err := c.Established(ctx)
	if err == nil {
		err = c.Subscribe(ctx, c.channel, fmt.Sprintf(`{"user_id":%q}`, c.user))
	}
	for err == nil {
		var e pusherclient.Event
		switch e, err = c.Next(ctx); e.Name {
		case "pusher_internal:subscription_succeeded":
			if members, _ := e.Members(); members[c.user] == nil {
				return fmt.Errorf("%w: the subscriber %s is not among the members: %s", errTerminal, c.user, e.Data)
			}
			confirmed()
		case "pusher:subscription_error": // Pusher clients never retry a subscription
			return fmt.Errorf("%w: %s", errTerminal, e.Data)
		}
	}
	if code := client.CloseCode(err); code >= 4000 && code < 4100 {
		return fmt.Errorf("%w: %w", errTerminal, err)
	}
	return err
}

func (c pusherConn) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c.Unsubscribe(ctx, c.channel) // the socket is closed next in any case
}

func (c pusherConn) Close() { c.CloseNow() }
