package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/load"
)

// rest returns a request for Ably's REST API. A body of nil is omitted.
func rest(method, path string, body any) httpRequest {
	return withHeader(strings.Replace(ablyHeader(key), "Version: 3", "Version: 5", 1), method, path, body)
}

func restGet(path string) httpRequest { return rest(http.MethodGet, path, nil) }

func restPublish(channel string, body any) httpRequest {
	return rest(http.MethodPost, "/channels/"+channel+"/messages", body)
}

func adminRequest(method, path string, body any) httpRequest {
	return withHeader("", method, path, body)
}

func withHeader(header, method, path string, body any) httpRequest {
	if body == nil {
		return newRequest(method, path, header, "")
	}
	return newRequest(method, path, header, encodeJSON(body))
}

func serverAPI(method string, params object) httpRequest {
	return centrifugoHTTP{}.post(method, params)
}

func pusherGet(endpoint string, params map[string]string) httpRequest {
	path := "/apps/" + pusherApp.ID + endpoint
	return newRequest(http.MethodGet, path+"?"+pusherApp.SignedQuery(http.MethodGet, path, params, ""), "", "")
}

// expectation checks a response, so that a row cannot measure an empty result. It returns the number of items.
type expectation func(s *site, response []byte) (items int, err error)

// has expects a text at least some number of times, and counts the response as one item.
func has(text string, times int) expectation {
	return func(_ *site, response []byte) (int, error) {
		if found := bytes.Count(response, []byte(text)); found < times {
			return 0, fmt.Errorf("%q occurs %d times instead of %d in: %.300s", text, found, times, response)
		}
		return 1, nil
	}
}

// perMatch counts each occurrence of a text as an item. There must be at least one.
func perMatch(text string) expectation {
	return func(s *site, response []byte) (int, error) {
		_, err := has(text, 1)(s, response)
		return bytes.Count(response, []byte(text)), err
	}
}

// succeeds accepts any successful response as one item, and perInput as one for each element of the input.
func succeeds(*site, []byte) (int, error)     { return 1, nil }
func perInput(s *site, _ []byte) (int, error) { return s.n, nil }

func (s *site) repeating(conn *caller, request httpRequest, expect expectation) operation {
	return func() (int, error) {
		if err := conn.exchange(request); err != nil {
			return 0, err
		}
		return expect(s, conn.response())
	}
}

// call repeats one request on the client listener.
func call(request httpRequest, expect expectation) preparation {
	return sized(func(int) httpRequest { return request }, expect)
}

// sized is call for a request that depends on the size of the input, or on the time.
func sized(request func(n int) httpRequest, expect expectation) preparation {
	return func(s *site) (operation, error) { return s.repeating(s.api, request(s.n), expect), nil }
}

// varying is call for a request that differs with each repetition.
func varying(request func(i int) httpRequest, expect expectation) preparation {
	return func(s *site) (operation, error) {
		i := -1
		return func() (int, error) {
			i++
			return s.repeating(s.api, request(i), expect)()
		}, nil
	}
}

// eventually repeats an operation until it succeeds, for up to four minutes.
func (s *site) eventually(prepare preparation) error {
	op, err := prepare(s)
	if err != nil {
		return err
	}
	deadline := time.Now().Add(4 * time.Minute)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		_, err := op()
		if err == nil || time.Now().After(deadline) || sleep(s.ctx, pause) != nil {
			return err
		}
	}
}

// whenReady waits for a row's first success, if its input takes effect with a delay.
func whenReady(prepare preparation) preparation {
	return after(func(s *site) error { return s.eventually(prepare) }, prepare)
}

func adminGet(path string, expect expectation) preparation {
	return func(s *site) (operation, error) {
		return s.repeating(s.admin, adminRequest(http.MethodGet, path, nil), expect), nil
	}
}

func pusherCall(endpoint string, params map[string]string, expect expectation) preparation {
	return sized(func(int) httpRequest { return pusherGet(endpoint, params) }, expect)
}

func cli(line string, expect expectation) preparation {
	return func(s *site) (operation, error) {
		return func() (int, error) {
			out, err := s.command("", strings.Fields(line)...)
			if err != nil {
				return 0, err
			}
			return expect(s, out)
		}, nil
	}
}

// after creates more input before it prepares a row.
func after(fill func(*site) error, prepare preparation) preparation {
	return func(s *site) (operation, error) {
		if err := fill(s); err != nil {
			return nil, err
		}
		return prepare(s)
	}
}

// inFlight publishes as many messages over a WebSocket as the input is large, and then waits for their acknowledgments.
func inFlight(channel string) preparation {
	return func(s *site) (operation, error) {
		c, err := s.client(nil)
		return func() (int, error) {
			return s.n, s.pipeline(c, s.n, func(int) error { return c.Publish(channel, payload) })
		}, err
	}
}

// pipeline sends n requests over a WebSocket with up to 200 in flight, and waits for their acknowledgments.
func (s *site) pipeline(c *load.Client, n int, send func(i int) error) error {
	for i := range n {
		if err := send(i); err != nil {
			return err
		}
		if err := c.AwaitAcks(s.ctx, 199); err != nil {
			return err
		}
	}
	return c.AwaitAcks(s.ctx, 0)
}

// reattach attaches to a channel, waits for some messages, and detaches.
func reattach(channel string, messages int) preparation {
	return func(s *site) (operation, error) {
		received := newArrivals()
		c, err := s.client(received.count)
		return s.cycling(c, channel, func() error { return received.take(s.ctx, messages) }), err
	}
}

// resubscribe is reattach in Centrifugo's protocol.
func resubscribe(channel string) preparation {
	return func(s *site) (operation, error) {
		c, err := s.user("visitor", func([]byte) {})
		if err != nil {
			return nil, err
		}
		s.onClose(c.Close)
		return s.cycling(c, channel, func() error { return nil }), nil
	}
}

func (s *site) cycling(c speaker, channel string, attached func() error) operation {
	return func() (int, error) {
		if err := c.Attach(s.ctx, channel); err != nil {
			return 0, err
		}
		if err := attached(); err != nil {
			return 0, err
		}
		return 1, c.Detach(s.ctx, channel)
	}
}

// subscribers opens as many subscribers as the input is large, which pass all that they receive to onMessage.
type subscribers func(s *site, onMessage func([]byte)) error

// deliveries repeats a publish, and counts its deliveries as items.
func deliveries(subscribe subscribers, publish httpRequest) preparation {
	return func(s *site) (operation, error) {
		received := newArrivals()
		return func() (int, error) {
			if err := s.api.exchange(publish); err != nil {
				return 0, err
			}
			return s.n, received.take(s.ctx, s.n)
		}, subscribe(s, received.count)
	}
}

func ablySubscribers(channel string) subscribers {
	return func(s *site, onMessage func([]byte)) error {
		fleet, err := open(s.ctx, []string{s.addr}, s.n, 4096, func(int) string { return channel }, func(_ int, frame []byte) { onMessage(frame) })
		if err == nil {
			s.onClose(fleet.Close)
		}
		return err
	}
}

func centrifugoSubscribers(channel string) subscribers {
	return func(s *site, onMessage func([]byte)) error {
		return s.users(s.n, func(int) []string { return []string{channel} }, onMessage)
	}
}

func pusherSubscribers(channel string) subscribers {
	return func(s *site, onMessage func([]byte)) error {
		group, err := dialectClients[1].open(s.ctx, s.addr, s.n, 4096, func(int) string { return channel }, func(int) { onMessage([]byte(payload)) })
		s.onClose(func() { group.close() })
		return err
	}
}

func ablyStream(channel string) string {
	return "/sse?" + url.Values{"v": {"1.2"}, "key": {key}, "channels": {channel}}.Encode()
}

func centrifugoStream(channel string) string {
	token := signJWT("", tokenSecret, object{"sub": "reader", "channels": []string{channel}})
	return "/connection/uni_sse?" + url.Values{"cf_connect": {encodeJSON(object{"token": token})}}.Encode()
}

// streamSubscribers returns when a request for the channel's state reports all of them, as the given field.
func streamSubscribers(path string, state httpRequest, field string) subscribers {
	return func(s *site, onMessage func([]byte)) error {
		var readers sync.WaitGroup
		s.onClose(readers.Wait)
		for range s.n {
			conn, body, err := s.openStream(path)
			if err != nil {
				return err
			}
			s.onClose(func() { conn.Close() })
			readers.Go(func() {
				for lines := bufio.NewScanner(body); lines.Scan(); {
					onMessage(lines.Bytes())
				}
			})
		}
		all := fmt.Appendf(nil, "%q:%d", field, s.n)
		return await(s.ctx, s.server, func() bool { return s.api.exchange(state) == nil && bytes.Contains(s.api.response(), all) })
	}
}

// openStream requests server-sent events, and returns after the response's header.
func (s *site) openStream(path string) (net.Conn, io.Reader, error) {
	conns, err := dialHTTP(s.ctx, []string{s.addr}, 1)
	if err != nil {
		return nil, nil, err
	}
	defer context.AfterFunc(s.ctx, conns.close)()
	var response *http.Response
	_, err = conns[0].Write(newRequest(http.MethodGet, path, "Accept: text/event-stream\r\n", ""))
	if err == nil {
		response, err = http.ReadResponse(conns[0].in, nil)
	}
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", path, response.Status)
	}
	if err != nil {
		conns.close()
		return nil, nil, err
	}
	return conns[0], response.Body, nil
}
