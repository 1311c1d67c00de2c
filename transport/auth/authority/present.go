package authority

import (
	"context"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
)

// Gateway is what an Authority needs of the node's connections, for the channels that an app was made with.
type Gateway interface {
	Present(app, name string, members []frame.Member)
	Absent(app string)
	Presence(ctx context.Context, app, name string, q frame.PresenceQuery) (frame.PresencePage, error)
}

const (
	// presentAgain is the wait before a channel is asked again whether it has its members.
	presentAgain = 10 * time.Millisecond
	// presentTimeout bounds how long the creation of an app waits for its members.
	presentTimeout = 2 * time.Second
)

// present makes members present on the channels of a new app. It returns when owners answer with them, so that every node
// does, or after presentTimeout.
func (a *Authority) present(ctx context.Context, app string, fixtures []auth.ChannelFixture) {
	ctx, cancel := context.WithTimeout(ctx, presentTimeout)
	defer cancel()
	gateway := a.c.Gateway()
	for _, f := range fixtures {
		gateway.Present(app, f.Name, f.Members)
	}
	for _, f := range fixtures {
		for {
			page, err := gateway.Presence(ctx, app, f.Name, frame.PresenceQuery{Limit: 1})
			if err == nil && len(page.Members) > 0 {
				break
			}
			select {
			case <-time.After(presentAgain):
			case <-ctx.Done():
				a.c.Logger.Warn("presence members of a new app are delayed", "app", app, "channel", f.Name, "err", err)
				return
			}
		}
	}
}
