package api

import (
	"net/http"

	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/telemetry/console"
)

// reportCommand shows a failed command in the debug console. err may be nil.
func (a *App) reportCommand(request any, err error) {
	if err == nil || !a.Console.Watched(a.ID) {
		return
	}
	e := console.Entry{Type: console.Request, Protocol: wire.Protocol.Name, Summary: "server API"}
	switch r := request.(type) {
	case *publishRequest:
		e.Type, e.Channel = console.Publish, r.Channel
	case *broadcastRequest:
		e.Type = console.Publish
	case *historyRequest:
		e.Channel = r.Channel
	case *channelRequest:
		e.Channel = r.Channel
	}
	a.Console.Record(a.ID, e.Refused(codes.Explain(err)))
}

// refuse answers an HTTP request with an error, and shows that in the debug console.
func (a *App) refuse(w http.ResponseWriter, r *http.Request, message string, status int) {
	if a.Console.Watched(a.ID) {
		e := console.Entry{Type: console.Request, Protocol: wire.Protocol.Name, Summary: r.Method + " " + r.URL.Path, Remote: r.RemoteAddr}
		a.Console.Record(a.ID, e.Refused(&errcode.Error{StatusCode: status, Message: message}))
	}
	http.Error(w, message, status)
}
