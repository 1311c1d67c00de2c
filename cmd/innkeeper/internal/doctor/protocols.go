package doctor

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

const upgradeRemedy = "forward WebSockets on this path over HTTP/1.1, with the headers Upgrade and Connection"

// protocolChecks connect without credentials, and expect each protocol's own refusal. A login would call the app's hooks, cause events
// and count as usage.
func (d *deployment) protocolChecks() (checks []check) {
	app := d.seen.App
	if app.Ably || d.old {
		checks = append(checks, d.protocol("ably", "/?v=6&format=json", "", func(frame []byte, _ error) bool { return isAblyError(frame) }))
	}
	if app.Pusher || d.old {
		checks = append(checks, d.protocol("pusher", "/app/innkeeper-doctor?protocol=7", "", func(frame []byte, _ error) bool {
			return bytes.Contains(frame, []byte(`"pusher:error"`)) && !bytes.Contains(frame, []byte("Pusher is not enabled"))
		}))
	}
	path := strings.TrimPrefix(app.CentrifugoPath, d.unstrippedPrefix())
	if d.old {
		path = "/connection/websocket"
	}
	if path != "" {
		const badRequest = 3501 // the response to a command before the login
		checks = append(checks, d.protocol("centrifugo", path, `{"id":1,"rpc":{}}`, func(_ []byte, err error) bool { return client.CloseCode(err) == badRequest }))
	} else if app.Centrifugo {
		checks = append(checks, named("centrifugo", func(context.Context) result {
			return report(warning, "the app serves no Centrifugo WebSocket at the host %s", d.seen.Host).remedy("check the app's centrifugo.hosts and centrifugo.websocket")
		}))
	}
	return checks
}

func isAblyError(frame []byte) bool {
	m, err := wire.Decode(wire.JSON, frame)
	return err == nil && m.Action == wire.ActionError
}

// unstrippedPrefix returns the part of the address's path that has reached the node.
func (d *deployment) unstrippedPrefix() string { return strings.TrimSuffix(d.seen.Path, "/time") }

// protocol opens a WebSocket, sends greeting unless that is empty, and passes the outcome of the first read to recognize.
func (d *deployment) protocol(name, target, greeting string, recognize func(frame []byte, err error) bool) check {
	return named(name, func(ctx context.Context) result {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		path, _, _ := strings.Cut(d.prefix()+target, "?")
		var frame []byte
		conn, err := d.dial(ctx, d.anonymous, target)
		if err == nil {
			defer conn.Close()
			if greeting != "" {
				conn.Send([]byte(greeting))
			}
			frame, err = conn.Read(ctx)
		}
		// An older node does not tell which protocols are enabled. Ably's always is, so that check reveals a faulty proxy.
		mayBeDisabled := d.old && name != "ably"
		switch {
		case recognize(frame, err):
			return report(passed, "a WebSocket at %s reaches this protocol", path)
		case mayBeDisabled:
			return report(skipped, "no response in this protocol at %s; the node is too old to tell whether it is enabled", path)
		case err == nil:
			return report(failed, "a WebSocket at %s reaches another protocol", path).remedy("forward the path and the Host header unchanged, except for a prefix")
		case errors.Is(err, context.DeadlineExceeded):
			return report(failed, "a WebSocket at %s receives nothing", path).remedy(upgradeRemedy)
		}
		return failure(err, upgradeRemedy)
	})
}
