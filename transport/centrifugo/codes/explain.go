package codes

import (
	"cmp"
	"errors"

	"innkeeper/transport/errcode"
)

// Centrifugo's protocol gives clients only a code. The debug console shows the cause too.

type explained struct {
	error
	cause string
}

func (e explained) Unwrap() error { return e.error }

// Because adds a cause of the form "problem; remedy" to an *Error or a *Disconnect. Clients do not receive it.
func Because(err error, cause string) error { return explained{err, cause} }

// usualCauses explain the errors that have no cause of their own.
var usualCauses = map[error]string{
	Internal:          "a proxy, a JWKS endpoint or another node did not answer; see the node's log",
	UnknownChannel:    "the channel's namespace is not configured; add it to channel.namespaces",
	AlreadySubscribed: "the connection is already subscribed; reuse the subscription, which the token or the backend may have made",
	LimitExceeded:     "the request exceeds a limit; send fewer items",
	BadRequest:        "the channel name, the data or a parameter is invalid; compare it with channel.max_length and the namespace's options",
	NotAvailable:      "the feature is not enabled; enable it in the channel's namespace, or configure its proxy",
	TokenExpired:      "the token was revoked; issue a new token",
	Expired:           "expire_at is in the past; check the claim and the backend's clock",

	UnrecoverablePosition: "the stream no longer has this position; reload the state from your backend",

	DisconnectShutdown:              "the app was disabled or removed; check it with innkeeper apps list",
	DisconnectForce:                 "the backend has disconnected or blocked the user; if that is not intended, check its API calls",
	DisconnectServerError:           "another node did not answer; run innkeeper cluster status if this persists",
	DisconnectExpired:               "the connection's token expired or was revoked; give the SDK a getToken callback that returns a new one",
	DisconnectSubExpired:            "a subscription's token expired; give the subscription a getToken callback that returns a new one",
	DisconnectInsufficientState:     "the new token has other server-side subscriptions; none is needed if the client reconnects",
	DisconnectInvalidToken:          "the token's user is invalid or is not the connection's user; correct the claim sub",
	DisconnectBadRequest:            "the client sent a malformed or unexpected command; check that its SDK supports Centrifugo 4 or later",
	DisconnectConnectionLimit:       "the user has too many connections; raise client.user_connection_limit, or turn off single_connection",
	DisconnectChannelLimit:          "the connection has too many subscriptions; raise client.channel_limit",
	DisconnectInappropriateProtocol: "a JSON client cannot receive data that is not JSON; send JSON, or use the Protobuf client",
	DisconnectNotAvailable:          "the command send is not supported; use an RPC",
}

// Explain describes an error to an operator, with the code that the client receives.
func Explain(err error) *errcode.Error {
	var out errcode.Error
	if d, ok := errors.AsType[*Disconnect](err); ok {
		out.Code, out.Message = int(d.Code), cmp.Or(usualCauses[d], d.Reason+"; check the backend's proxies and API calls, and the blocked users")
	} else if e, ok := errors.AsType[*Error](err); ok {
		out.Code, out.Message = int(e.Code), cmp.Or(usualCauses[e], e.Message+"; check the answer of the backend's proxy")
	} else {
		return errcode.From(err)
	}
	if e, ok := errors.AsType[explained](err); ok {
		out.Message = e.cause
	}
	return &out
}
