package doctor

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"innkeeper/transport/web/probe"
)

const (
	bufferingRemedy = "do not buffer or compress text/event-stream: in nginx, use proxy_buffering off and leave it out of gzip_types; in HAProxy, use option http-no-delay"

	slowEvents = 60 * time.Millisecond // as the median delay
	slowNotice = 2 * time.Second
	// maxConnections bounds the search for two connections on one node.
	maxConnections = 64
)

// events is an open probe.
type events struct {
	read  func() ([]byte, error)
	close func() // as a crashed client would, without a closing handshake; it may be called repeatedly
}

// next returns context.DeadlineExceeded, and closes the connection, if no event arrives in time.
func (e events) next() (event probe.Event, err error) {
	timeout := time.AfterFunc(stepTimeout, e.close)
	message, err := e.read()
	if !timeout.Stop() {
		return event, context.DeadlineExceeded
	}
	if err == nil && isAblyError(message) {
		return event, errOldNode
	}
	if err == nil {
		err = json.Unmarshal(message, &event)
	}
	return event, err
}

func (d *deployment) openWebSocket(ctx context.Context, target string) (events, error) {
	opening, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	conn, err := d.dial(opening, d.withKey, target)
	if err != nil {
		return events{}, err
	}
	return events{read: func() ([]byte, error) { return conn.Read(ctx) }, close: conn.Close}, nil
}

func (d *deployment) openStream(ctx context.Context, target string) (events, error) {
	ctx, cancel := context.WithCancel(ctx)
	timeout := time.AfterFunc(stepTimeout, cancel)
	res, err := d.send(ctx, d.withKey, request{target: target, header: http.Header{"Accept": {"text/event-stream"}}})
	if err == nil && refusalOf(res, nil) != nil {
		body, _ := io.ReadAll(io.LimitReader(res.Body, 1<<10))
		err = refusalOf(res, body)
	}
	if !timeout.Stop() {
		err = context.DeadlineExceeded
	}
	if err != nil {
		cancel() // also closes the body
		return events{}, err
	}
	lines := bufio.NewScanner(res.Body)
	return events{close: cancel, read: func() ([]byte, error) {
		for lines.Scan() {
			if data, ok := bytes.CutPrefix(lines.Bytes(), []byte("data: ")); ok {
				return data, nil
			}
		}
		return nil, cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
	}}, nil
}

// streamPath returns a path on which the app's clients open event streams.
func (d *deployment) streamPath() string {
	if d.seen.App.Ably {
		return "/sse"
	}
	return "/connection/sse"
}

// streamBuffering compares the times at which events are sent and received. The clocks need not agree, because only differences count.
func (d *deployment) streamBuffering(ctx context.Context) result {
	began := time.Now()
	stream, err := d.openStream(ctx, probeTarget(d.streamPath(), probe.KindTicks))
	if err == nil {
		defer stream.close()
	}
	var delays []time.Duration
	for err == nil && len(delays) < probe.Ticks {
		var event probe.Event
		event, err = stream.next()
		delays = append(delays, time.Since(began)-time.Duration(event.Ms)*time.Millisecond)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return report(failed, "the events of a stream are held back for more than %v", stepTimeout).remedy(bufferingRemedy)
	}
	if err != nil {
		return failure(err, "forward "+d.streamPath()+", and keep its responses open")
	}
	slices.Sort(delays)
	if median := delays[len(delays)/2] - delays[0]; median >= slowEvents {
		return report(warning, "the events of a stream arrive in bursts, about %v late", median.Round(10*time.Millisecond)).remedy(bufferingRemedy)
	}
	return report(passed, "each event of a stream arrives immediately")
}

func (d *deployment) webSocketClose(ctx context.Context) result {
	r, err := measureClose(ctx, "WebSocket", "/", d.openWebSocket)
	if err != nil {
		return failure(err, upgradeRemedy)
	}
	return r
}

func (d *deployment) streamClose(ctx context.Context) result {
	r, err := measureClose(ctx, "stream", d.streamPath(), d.openStream)
	if err != nil {
		return failure(err, bufferingRemedy).about("a stream did not open")
	}
	return r
}

// measureClose opens connections until two are on the same node, which takes at most one more than there are nodes. It closes one of
// them, and the node reports that on the other. Nothing is sent meanwhile, because a write would make a proxy notice sooner.
func measureClose(ctx context.Context, what, path string, open func(context.Context, string) (events, error)) (result, error) {
	const remedy = "close the connection to the node when its client disconnects, or vacated and leave events are late: " +
		"use option abortonclose in HAProxy, and remove proxy_ignore_client_abort in nginx"
	target := probeTarget(path, probe.KindWatch) + "&" + probe.RunParameter + "=" + rand.Text()
	byNode := map[string]events{}
	for range maxConnections {
		conn, err := open(ctx, target)
		if err != nil {
			return result{}, err
		}
		defer conn.close()
		first, err := conn.next()
		if err != nil {
			return result{}, err
		}
		witness, paired := byNode[first.Node]
		if !paired {
			byNode[first.Node] = conn
			continue
		}
		closed := time.Now()
		conn.close()
		_, err = witness.next()
		took := time.Since(closed)
		if errors.Is(err, context.DeadlineExceeded) {
			return report(failed, "the node has not noticed a closed %s after %v", what, took.Round(time.Second)).remedy(remedy), nil
		}
		r := report(passed, "the node notices a closed %s within %d ms", what, took.Milliseconds()+1)
		r.Ms = new(took.Milliseconds() + 1)
		if took > slowNotice {
			r.Status, r.Remedy = warning, remedy
		}
		return r, err
	}
	return report(skipped, "%d connections reached as many different nodes, but this check needs two on one node", maxConnections), nil
}
