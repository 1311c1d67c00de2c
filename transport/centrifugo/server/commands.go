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

// PrepareCommand is outbox.Host.Prepare. The app may use any protocol. Each attempt uses its current settings.
func (s *Server) PrepareCommand(appID, key, method string, payload []byte) func(context.Context) (retry bool, err error) {
	command := api.ParseCommand(key, method, payload)
	return func(ctx context.Context) (bool, error) {
		switch a := (*s.apps.Load())[appID]; {
		case a == nil:
			gw := s.cfg.Gateway()
			return command(ctx, &api.App{ID: appID, Settings: withoutNamespaces, Channels: gw.Channels(), Admit: gw.Admission().Admit})
		case a.api == nil:
			return true, errNotServed
		default:
			return command(ctx, a.api)
		}
	}
}
