package wire

import (
	"cmp"
	"strings"

	"github.com/centrifugal/protocol"

	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

const (
	maxCloseReason = 123 // bytes, in a WebSocket close frame
	statusTooBig   = 1009
)

var disconnects = map[gateway.CloseReason]*codes.Disconnect{
	gateway.CloseRequested:    codes.DisconnectClosed,
	gateway.CloseLeft:         codes.DisconnectClosed,
	gateway.CloseFenced:       codes.DisconnectShutdown,
	gateway.CloseLifetime:     codes.DisconnectShutdown,
	gateway.CloseDrained:      codes.DisconnectShutdown,
	gateway.CloseExpired:      codes.DisconnectExpired,
	gateway.CloseOverflow:     codes.DisconnectSlow,
	gateway.CloseContinuity:   codes.DisconnectInsufficientState,
	gateway.CloseRecalled:     codes.DisconnectForceReconnect,
	gateway.CloseNoPong:       codes.DisconnectNoPong,
	gateway.CloseFlood:        codes.DisconnectTooManyRequests,
	gateway.CloseLimited:      codes.DisconnectTooManyRequests,
	gateway.CloseProtocol:     codes.DisconnectBadRequest,
	gateway.CloseLoginTimeout: codes.DisconnectStale,
	gateway.CloseOperator:     codes.DisconnectForce,
	gateway.CloseUnencodable:  codes.DisconnectInappropriateProtocol,
}

// refusals translate the error that refused a connection or one of its server-side subscriptions.
var refusals = map[*codes.Error]*codes.Disconnect{
	codes.TooManyRequests:  codes.DisconnectTooManyRequests,
	codes.LimitExceeded:    codes.DisconnectChannelLimit,
	codes.PermissionDenied: codes.DisconnectPermissionDenied,
}

// disconnectOf returns the disconnect for a closure. SDKs reconnect after the default.
func disconnectOf(c gateway.Closure) *codes.Disconnect {
	switch {
	case c.Code != 0:
		// centrifuge-js reconnects after a terminal code whose reason is empty.
		return &codes.Disconnect{Code: uint32(c.Code), Reason: cmp.Or(c.Text, "disconnected")}
	case c.Reason == gateway.CloseProtocol && c.Err != nil && c.Err.Code == errcode.TooLarge:
		return &codes.Disconnect{Code: statusTooBig, Reason: "message size limit exceeded"}
	case c.Reason == gateway.CloseRefused && c.Err != nil:
		return cmp.Or(refusals[codes.FromGateway(c.Err)], codes.DisconnectServerError)
	}
	return cmp.Or(disconnects[c.Reason], codes.DisconnectServerError)
}

// AppendClose encodes the disconnect: in the close frame of a WebSocket, and as a push on the other transports.
func (c *Codec) AppendClose(dst []byte, closure gateway.Closure) (b []byte, status uint16, reason string) {
	d := disconnectOf(closure)
	if c.disconnectPush {
		dst = c.appendDisconnect(dst, d)
	}
	return dst, uint16(d.Code), strings.ToValidUTF8(d.Reason[:min(len(d.Reason), maxCloseReason)], "")
}

func (c *Codec) appendDisconnect(dst []byte, d *codes.Disconnect) []byte {
	return c.AppendReply(dst, &protocol.Reply{Push: &protocol.Push{Disconnect: &protocol.Disconnect{Code: d.Code, Reason: d.Reason}}})
}
