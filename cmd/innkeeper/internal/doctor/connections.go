package doctor

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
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
	// bufferingRounds is how many streams in a row must be late. A buffer delays every stream, and a busy machine only some.
	bufferingRounds = 6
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
		return event, errIgnoredProbe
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
	timedOut := !timeout.Stop()
	if timedOut && causeRemedy(err) == "" {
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

// streamDelay returns the median delay of a stream's events, relative to the fastest one. The clocks therefore need not agree.
func (d *deployment) streamDelay(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	stream, err := d.openStream(ctx, probeTarget(d.streamPath(), probe.KindTicks))
	if err != nil {
		return 0, err
	}
	defer stream.close()
	var delays []time.Duration
	for range probe.Ticks {
		event, err := stream.next()
		if err != nil {
			return 0, err
		}
		delays = append(delays, time.Since(began)-time.Duration(event.Ms)*time.Millisecond)
	}
	slices.Sort(delays)
	return delays[len(delays)/2] - delays[0], nil
}

func (d *deployment) streamBuffering(ctx context.Context) result {
	return judgeBuffering(d.streamPath(), func() (time.Duration, error) { return d.streamDelay(ctx) })
}

// judgeBuffering measures streams until one is on time.
func judgeBuffering(path string, measure func() (time.Duration, error)) result {
	var delays []time.Duration
	var err error
	for range bufferingRounds {
		var delay time.Duration
		delay, err = measure()
		if err != nil {
			break
		}
		if delay < slowEvents {
			return report(passed, "each event of a stream arrives immediately")
		}
		delays = append(delays, delay)
	}
	switch {
	case len(delays) > 0: // also if slow rounds have used up the command's time
		return report(warning, "the events of a stream arrive in bursts, about %v late", slices.Min(delays).Round(10*time.Millisecond)).remedy(bufferingRemedy)
	case errors.Is(err, context.DeadlineExceeded):
		return report(failed, "the events of a stream are held back for more than %v", stepTimeout).remedy(bufferingRemedy)
	}
	return failure(err, "forward "+path+", and keep its responses open")
}

func (d *deployment) webSocketClose(ctx context.Context) result {
	r, err := measureClose(ctx, "WebSocket", d.socketPath(), d.openWebSocket)
	if err != nil {
		return failure(err, upgradeRemedy)
	}
	return r
}

func (d *deployment) streamClose(ctx context.Context) result {
	r, err := measureClose(ctx, "stream", d.streamPath(), d.openStream)
	if errors.Is(err, context.DeadlineExceeded) {
		return report(failed, "a stream did not open within %v", stepTimeout).remedy(bufferingRemedy)
	}
	if err != nil {
		return failure(err, bufferingRemedy).about("a stream did not open")
	}
	return r
}

// measureClose opens connections until two are on the same node, which takes at most one more than there are nodes. It closes one of
// them, and the node reports that on the other. Nothing is sent meanwhile, because a write would make a proxy notice sooner.
func measureClose(ctx context.Context, what, path string, open func(context.Context, string) (events, error)) (result, error) {
	const remedy = "close the connection to the node when its client disconnects, or vacated and leave events are late: " +
		"use option abortonclose in HAProxy, remove proxy_ignore_client_abort in nginx, and pipe streams in Varnish; behind Apache, event streams close late"
	target := watchTarget(path)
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
