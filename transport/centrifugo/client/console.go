package client

import (
	"net/http"
	"unique"

	"github.com/centrifugal/protocol"

	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
	"innkeeper/transport/telemetry/console"
)

// The refusals that Centrifugo's codes do not tell apart.
var (
	errNoToken = codes.Because(codes.DisconnectBadRequest,
		"the client sent no token; pass one to the SDK, or set client.allow_anonymous_connect_without_token")
	errAnonymousToken = codes.Because(codes.DisconnectPermissionDenied,
		"the token has no user; set the claim sub, or turn off client.disallow_anonymous_connection_tokens")
	errForeignToken = codes.Because(codes.DisconnectInvalidToken,
		"the subscription token is for another channel, user or connection; correct the claims channel and sub")
	errChannelLimit    = codes.Because(codes.LimitExceeded, "the connection has too many subscriptions; raise client.channel_limit")
	errMayNotSubscribe = codes.Because(codes.PermissionDenied,
		"the client may not subscribe to this channel; give it a subscription token, or set allow_subscribe_for_client in the namespace, "+
			"and allow_subscribe_for_anonymous if it has no user")
	errMayNotPublish = codes.Because(codes.PermissionDenied,
		"the client may not publish on this channel; set allow_publish_for_subscriber or allow_publish_for_client in the namespace")
	errMayNotReadPresence = codes.Because(codes.PermissionDenied,
		"the client may not read the presence; set allow_presence_for_subscriber or allow_presence_for_client in the namespace")
	errMayNotReadHistory = codes.Because(codes.PermissionDenied,
		"the client may not read the history; set allow_history_for_subscriber or allow_history_for_client in the namespace")
	errProtected = codes.Because(codes.PermissionDenied,
		"the channel is a private, presence or user channel of Pusher, which the options of a namespace do not open; "+
			"grant it with a subscription token, the claim caps or a subscribe proxy, or rename the namespace")
	errNoPresence    = codes.Because(codes.NotAvailable, "the channel has no presence; set presence in the namespace")
	errNoHistory     = codes.Because(codes.NotAvailable, "the channel has no history; set history_size and history_ttl in the namespace")
	errNotSubscribed = codes.Because(codes.PermissionDenied, "the client refreshed a subscription that it does not have; subscribe first")
)

// App implements gateway.AppReporter.
func (s *session) App() string { return s.app.cfg.App }

// SDK implements gateway.SDKReporter.
func (s *session) SDK() string {
	if s.software == (unique.Handle[software]{}) {
		return ""
	}
	v := s.software.Value()
	return gateway.SDKName(v.name, v.version)
}

// report shows the debug console why the current command was refused.
func (x exchange) report(err error) {
	kind, channel := operationOf(x.command)
	gateway.ReportRefusal(x.conn, kind, channel, func() *errcode.Error { return codes.Explain(err) })
}

func operationOf(c *protocol.Command) (kind console.Type, channel string) {
	switch {
	case c == nil:
	case c.Connect != nil:
		return console.Connect, ""
	case c.Subscribe != nil:
		return console.Subscribe, c.Subscribe.Channel
	case c.SubRefresh != nil:
		return console.Subscribe, c.SubRefresh.Channel
	case c.Publish != nil:
		return console.Publish, c.Publish.Channel
	case c.Presence != nil:
		return console.Presence, c.Presence.Channel
	case c.PresenceStats != nil:
		return console.Presence, c.PresenceStats.Channel
	case c.History != nil:
		return console.Request, c.History.Channel
	}
	return console.Request, ""
}

// reportRefusedRequest shows the debug console a connection that was refused before it reached the gateway.
func (a *App) reportRefusedRequest(r *http.Request, err *errcode.Error) {
	a.cfg.Gateway.ReportRequest(r, a.cfg.App, wire.Protocol, console.Connect, err)
}
