// Package amqp delivers records to an exchange of an AMQP 0-9-1 broker, such as RabbitMQ.
package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"innkeeper/transport/dispatch/target"
)

// Kind publishes persistent messages with publisher confirms.
var Kind = target.Kind{
	Name: "AMQP", Schemes: []string{"amqp", "amqps"}, Uses: []string{"amqp", "username", "password", "routing_key", "headers"},
	Check: func(url string, s *target.Settings) (p target.Problems) {
		parse(url, s, &p)
		return p
	},
	Open: func(c target.Config) (target.Target, error) {
		var p target.Problems
		e := parse(c.URL, &c.Settings, &p)
		if err := p.Err(); err != nil {
			return nil, err
		}
		e.config = &c
		return target.NewPool(&c, target.Rounds, e.Connectors(e.connect)...), nil
	},
}

const (
	maxShortString = 255 // the limit for exchange names and routing keys
	maxUnconfirmed = 1000
)

type exchange struct {
	target.Endpoint
	config *target.Config
	key    target.Template
}

func parse(url string, s *target.Settings, p *target.Problems) *exchange {
	const example = "amqp://host:5672/VHOST"
	e := &exchange{key: target.RoutingKey(s, p)}
	switch {
	case s.AMQP.Exchange == "" && s.RoutingKey == "":
		p.Add("amqp.exchange", "is missing; name an exchange, or set routing_key to the name of a queue")
	case len(s.AMQP.Exchange) > maxShortString:
		p.Add("amqp.exchange", "is longer than %d bytes", maxShortString)
	}
	if len(e.key.Expand(&target.Record{}, nil)) > maxShortString {
		p.Add("routing_key", "is longer than %d bytes", maxShortString)
	}
	if s.AMQP.MessageTTL < 0 {
		p.Add("amqp.message_ttl", "is negative; remove it to use the queue's own setting")
	}
	port := "5672"
	if target.Scheme(url) == "amqps" {
		port = "5671"
	}
	var ok bool
	if e.Endpoint, ok = target.ParseEndpoint(url, s, port, example, p); !ok {
		return e
	}
	if len(e.Query) > 0 || len(e.Path) > maxShortString {
		p.Add("url", "must end with the virtual host and have no query, as in %s", example)
	}
	switch {
	case e.User == "" && e.Password == "" && e.Scheme == "amqp":
		p.Add("username", "is missing; set it and password, or use amqps with a client certificate")
	case e.User != "" && e.Password == "":
		p.Add("password", "is missing; a user name needs a password")
	}
	return e
}

func (e *exchange) connect(ctx context.Context, sockets *target.Sockets, server string) (target.Session, error) {
	var auth amqp.Authentication = &amqp.ExternalAuth{}
	if e.User != "" {
		auth = &amqp.PlainAuth{Username: e.User, Password: e.Password}
	}
	conn, err := amqp.DialConfig(e.Scheme+"://"+server, amqp.Config{
		SASL: []amqp.Authentication{auth}, Vhost: cmp.Or(e.Path, "/"), Locale: "en_US", TLSClientConfig: e.config.TLSFor(target.Host(server)),
		Properties: amqp.Table{"connection_name": "innkeeper " + e.config.App + "/" + e.config.Rule},
		Dial:       func(network, addr string) (net.Conn, error) { return sockets.Dial(ctx, network, addr) },
	})
	if err != nil {
		return nil, classify(err, nil)
	}
	channel, err := conn.Channel()
	if err == nil {
		err = channel.Confirm(false)
	}
	if err != nil {
		conn.Close()
		return nil, classify(err, nil)
	}
	return &publisher{
		exchange: e, conn: conn, channel: channel, blocks: watchBlocks(conn),
		returned: channel.NotifyReturn(make(chan amqp.Return, maxUnconfirmed)), closed: channel.NotifyClose(make(chan *amqp.Error, 1)),
	}, nil
}

type publisher struct {
	exchange *exchange
	conn     *amqp.Connection
	channel  *amqp.Channel
	returned chan amqp.Return // buffered for every unconfirmed message, so the library never blocks on it
	closed   chan *amqp.Error
	blocks   *blockWatch
}

func (p *publisher) Write(ctx context.Context, records []*target.Record) error {
	if p.channel.IsClosed() {
		return errors.New("the AMQP channel is closed")
	}
	for part := range slices.Chunk(records, maxUnconfirmed) {
		if err := p.publish(ctx, part); err != nil {
			return p.blocks.explain(err)
		}
	}
	return nil
}

func (p *publisher) publish(ctx context.Context, records []*target.Record) error {
	c := p.exchange.config
	messages := make([]amqp.Publishing, len(records))
	for i, r := range records {
		messages[i] = message(c, r)
		// Properties cannot be split across frames, and the broker closes the connection if they do not fit into one.
		if size, limit := propertyBytes(&messages[i]), p.conn.Config.FrameSize; limit > 0 && size > limit {
			return target.Rejection(target.TooLarge, "frame_too_large", r, fmt.Errorf(
				"the headers of an event have %d bytes, which exceeds the broker's frame_max of %d; raise it, or use an enveloped format", size, limit))
		}
	}
	confirms := make([]*amqp.DeferredConfirmation, len(records))
	for i, r := range records {
		var err error
		confirms[i], err = p.channel.PublishWithDeferredConfirm(c.Settings.AMQP.Exchange, p.exchange.routingKey(r), !c.Settings.AMQP.AllowUnroutable, false, messages[i])
		if err != nil {
			return p.closeReason(ctx, records)
		}
	}
	acked := true
	for i, confirm := range confirms {
		records[i].Accepted, _ = confirm.WaitContext(ctx) // its only error is that of ctx
		acked = acked && records[i].Accepted
	}
	refusal := p.takeReturned(records)
	switch {
	case acked:
		return refusal
	case ctx.Err() != nil:
		return ctx.Err()
	case p.channel.IsClosed():
		return p.closeReason(ctx, records)
	}
	return target.Throttling("nack", errors.New("the broker did not accept a message; a queue may be full or unavailable"))
}

// takeReturned clears Accepted in the unroutable records, which the broker returns and then confirms. It returns the error of the first.
func (p *publisher) takeReturned(records []*target.Record) (first error) {
	if len(p.returned) == 0 {
		return nil
	}
	c, byID := p.exchange.config, make(map[string]*target.Record, len(records))
	for _, r := range records {
		byID[c.DedupID(r)] = r
	}
	for len(p.returned) > 0 {
		returned := <-p.returned
		r := byID[returned.MessageId]
		if r != nil {
			r.Accepted = false
		}
		if first == nil {
			first = unroutable(c, &returned, r)
		}
	}
	return first
}

// unroutable blames the record, because with a routing key per channel the other channels may have a queue.
func unroutable(c *target.Config, returned *amqp.Return, r *target.Record) error {
	e := target.Rejection(target.Refused, strconv.Itoa(int(returned.ReplyCode)), nil, fmt.Errorf(
		"no queue is bound to exchange %q for routing key %q; bind one, or set amqp.allow_unroutable", returned.Exchange, returned.RoutingKey))
	if key := c.Settings.RoutingKey; key != "" && !strings.Contains(key, "#{") {
		e.Class = target.Setup // all records have this key
	} else {
		e.Record = r
	}
	return e
}

// closeReason waits for the error that closed the channel.
func (p *publisher) closeReason(ctx context.Context, records []*target.Record) error {
	select {
	case reason := <-p.closed:
		if reason == nil {
			return errors.New("the AMQP channel is closed")
		}
		return classify(reason, slices.MaxFunc(records, func(a, b *target.Record) int { return len(a.Body) - len(b.Body) }))
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *publisher) Close() {
	p.conn.Close()
	p.blocks.close()
}

func (e *exchange) routingKey(r *target.Record) string {
	key := e.key.Expand(r, target.Token)
	if len(key) > maxShortString {
		key = e.key.Expand(r, func(value string) string { return "%%" + target.Digest(value) })
	}
	return key[:min(len(key), maxShortString)]
}

func message(c *target.Config, r *target.Record) amqp.Publishing {
	headers := c.HeadersOf(r)
	m := amqp.Publishing{
		DeliveryMode: amqp.Persistent, ContentType: r.ContentType, MessageId: headers[target.HeaderID], Type: r.Type, AppId: c.App,
		Headers: make(amqp.Table, len(headers)), Body: r.Body,
	}
	for name, value := range headers {
		m.Headers[name] = value
	}
	if r.TimeMs != 0 {
		m.Timestamp = time.UnixMilli(r.TimeMs)
	}
	if ttl := c.Settings.AMQP.MessageTTL; ttl > 0 {
		m.Expiration = strconv.FormatInt(ttl, 10)
	}
	return m
}

// propertyBytes returns an upper bound for the size of a message's header frame.
func propertyBytes(m *amqp.Publishing) int {
	const fixed, perHeader = 48, 6 // framing, flags, the timestamp and length prefixes
	size := fixed + len(m.ContentType) + len(m.MessageId) + len(m.Type) + len(m.AppId) + len(m.Expiration)
	for name, value := range m.Headers {
		text, _ := value.(string)
		size += perHeader + len(name) + len(text)
	}
	return size
}

// classify attributes a size error to largest.
func classify(err error, largest *target.Record) error {
	e, ok := errors.AsType[*amqp.Error](err)
	if !ok {
		return err
	}
	code := strconv.Itoa(e.Code)
	err = fmt.Errorf("AMQP error %d: %s", e.Code, e.Reason)
	switch {
	case e.Code == amqp.ContentTooLarge, e.Code == amqp.PreconditionFailed && strings.Contains(e.Reason, "size"):
		return target.Rejection(target.TooLarge, code, largest, err)
	case e.Code == amqp.FrameError && strings.Contains(e.Reason, "frame_too_large"):
		return target.Rejection(target.TooLarge, code, nil, err)
	case e.Code == amqp.AccessRefused, e.Code == amqp.NotFound, e.Code == amqp.NotAllowed:
		return target.Rejection(target.Setup, code, nil, err)
	case e.Server:
		return target.Rejection(target.Retry, code, nil, err)
	}
	return err
}
