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

// unusedRemedy follows the remedy for a protocol that the user of an API key may not need.
const unusedRemedy = "; if your clients use only another protocol, pass PUSHER_KEY:SECRET or centrifugo:HTTP_API_KEY as the key"

// protocolChecks connect without credentials, and expect each protocol's own refusal. A login would call the app's hooks, cause events
// and count as usage.
func (d *deployment) protocolChecks() (checks []check) {
	app := d.seen.App
	if app.Ably {
		checks = append(checks, d.protocol(ably, "/?v=6&format=json", "", func(frame []byte, _ error) bool { return isAblyError(frame) }))
	}
	if app.Pusher {
		checks = append(checks, d.protocol(pusher, usualPaths[pusher]+"?protocol=7", "", func(frame []byte, _ error) bool {
			return bytes.Contains(frame, []byte(`"pusher:error"`)) && !bytes.Contains(frame, []byte("Pusher is not enabled"))
		}))
	}
	if path := d.served.clients[centrifugo].path; path != "" {
		const badRequest = 3501 // the response to a command before the login
		checks = append(checks, d.protocol(centrifugo, path, `{"id":1,"rpc":{}}`, func(_ []byte, err error) bool { return client.CloseCode(err) == badRequest }))
	} else if app.Centrifugo {
		checks = append(checks, named(centrifugo, func(context.Context) result {
			return report(warning, "the app serves no Centrifugo WebSocket at the host %s", d.seen.Host).remedy("check the app's centrifugo.hosts and centrifugo.websocket")
		}))
	}
	stream := d.served.centrifugoStream
	lacksStream := stream.path != "" && !stream.forwarded()
	if lacksStream && d.served.clients[centrifugo].forwarded() {
		checks = append(checks, named("stream-route", func(context.Context) result {
			return d.notForwarded(warning, stream).remedy("forward it to node.listen, or disable this transport in the app's centrifugo section")
		}))
	}
	return checks
}

func isAblyError(frame []byte) bool {
	m, err := wire.Decode(wire.JSON, frame)
	return err == nil && m.Action == wire.ActionError
}

// missingProtocol judges an enabled protocol whose path reaches no node. A secret of Pusher or Centrifugo tells which protocol matters to
// the user. An API key does not, because apps also have one for commands.
func (d *deployment) missingProtocol(name string, r route) result {
	const forward = "forward this protocol's paths to node.listen"
	own := d.protocols[0]
	required := name == own && own != ably
	switch {
	case required || d.socketPath() == "":
		return d.notForwarded(failed, r).remedy(forward)
	case own == ably:
		return d.notForwarded(warning, r).remedy(forward + unusedRemedy)
	}
	return d.notForwarded(skipped, r)
}

// protocol opens a WebSocket, sends greeting unless that is empty, and passes the outcome of the first read to recognize.
func (d *deployment) protocol(name, target, greeting string, recognize func(frame []byte, err error) bool) check {
	return named(name, func(ctx context.Context) result {
		if r := d.served.clients[name]; !r.forwarded() {
			return d.missingProtocol(name, r)
		}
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
		switch {
		case recognize(frame, err):
			return report(passed, "a WebSocket at %s reaches this protocol", path)
		case err == nil:
			return report(failed, "a WebSocket at %s reaches another protocol", path).remedy("forward the path and the Host header unchanged, except for a prefix")
		case errors.Is(err, context.DeadlineExceeded):
			return report(failed, "a WebSocket at %s receives nothing", path).remedy(upgradeRemedy)
		}
		if mayBeUnused := name == ably && (d.seen.App.Pusher || d.seen.App.Centrifugo); mayBeUnused {
			return failure(err, upgradeRemedy+unusedRemedy)
		}
		return failure(err, upgradeRemedy)
	})
}
