package server

import (
	"context"
	"errors"

	"innkeeper/transport/centrifugo/api"
	"innkeeper/transport/centrifugo/settings"
)

// withoutNamespaces are the settings for the commands of an app that has no Centrifugo section. No channel name contains the boundary.
var withoutNamespaces = settings.MustParse(`{"channel": {"namespace_boundary": "\u0000"}}`)

var errNotServed = errors.New("the app is disabled, or this node cannot use its Centrifugo settings")

// Command is an outbox.Command and an outbox.Resumable. Its app may use any protocol. Each attempt uses the app's current settings.
type Command struct {
	*api.Command
	server *Server
	app    string
}

// PrepareCommand decodes a row of an outbox.
func (s *Server) PrepareCommand(appID, key, method string, payload []byte) *Command {
	return &Command{api.ParseCommand(key, method, payload), s, appID}
}

// Start begins an attempt.
func (c *Command) Start(ctx context.Context) (retry bool, err error) {
	switch a := c.server.apps.get(c.app); {
	case a == nil:
		gw := c.server.cfg.Gateway()
		return c.Command.Start(ctx, &api.App{ID: c.app, Settings: withoutNamespaces, Channels: gw.Channels(), Admission: gw.Admission()})
	case a.api == nil:
		return true, errNotServed
	default:
		return c.Command.Start(ctx, a.api)
	}
}
