package transport

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

// Publish puts messages on a channel, for callers other than connections, and returns the channelSerial they got. The
// gateway sets p's App, Name and Req, and its ID where it has none. An error is a *errcode.Error or the context's;
// after one that is not a refusal it is unknown whether the messages were published.
func (g *Gateway) Publish(ctx context.Context, app, name string, p frame.Publish) (serial string, err error) {
	p.App, p.Name = app, name
	if p.ID == "" {
		var b [9]byte
		rand.Read(b[:])
		p.ID = base64.RawURLEncoding.EncodeToString(b[:])
	}
	p.Req = g.requestID.Add(1)
	tally := g.tallies.of(app)
	if r := g.cfg.Gates.Of(app).Spend(limits.MessageRate, len(p.Messages)); r != nil {
		refusal := r.Info()
		tally.fault(refusal, len(p.Messages), true)
		return "", refusal
	}
	span := g.cfg.Tracer.Publish(&p)
	m, err := g.ask(ctx, ring.Hash(app, name), p.Req, &p)
	span.End(err)
	if err != nil {
		tally.fault(errcode.From(err), len(p.Messages), true)
		return "", err
	}
	g.count.messagesIn.Add(uint64(len(p.Messages)))
	tally.rest.add(len(p.Messages), frame.Size(p.Messages))
	return m.(*frame.Published).Serial, nil
}

// Query asks the owner for a channel's state.
func (g *Gateway) Query(ctx context.Context, app, name string) (frame.QueryResult, error) {
	q := &frame.Query{App: app, Name: name, Req: g.requestID.Add(1)}
	m, err := g.ask(ctx, ring.Hash(app, name), q.Req, q)
	if err != nil {
		return frame.QueryResult{}, err
	}
	return *m.(*frame.QueryResult), nil
}

// History asks the owner for publishes that a channel keeps. The gateway sets q's App, Name and Req.
func (g *Gateway) History(ctx context.Context, app, name string, q frame.History) (frame.HistoryResult, error) {
	q.App, q.Name, q.Req = app, name, g.requestID.Add(1)
	m, err := g.ask(ctx, ring.Hash(app, name), q.Req, &q)
	if err != nil {
		return frame.HistoryResult{}, err
	}
	return *m.(*frame.HistoryResult), nil
}

// Presence asks the owner for members of a channel. The gateway sets q's App, Name and Req.
func (g *Gateway) Presence(ctx context.Context, app, name string, q frame.PresenceQuery) (frame.PresencePage, error) {
	q.App, q.Name, q.Req = app, name, g.requestID.Add(1)
	m, err := g.ask(ctx, ring.Hash(app, name), q.Req, &q)
	if err != nil {
		return frame.PresencePage{}, err
	}
	return *m.(*frame.PresencePage), nil
}

// Lookup asks the owner for one message that a channel keeps, its versions or its annotations. The gateway sets q's App,
// Name and Req. A message that is not kept is frame.NotFound.
func (g *Gateway) Lookup(ctx context.Context, app, name string, q frame.Lookup) (frame.HistoryResult, error) {
	q.App, q.Name, q.Req = app, name, g.requestID.Add(1)
	m, err := g.ask(ctx, ring.Hash(app, name), q.Req, &q)
	if err != nil {
		return frame.HistoryResult{}, err
	}
	return *m.(*frame.HistoryResult), nil
}

// ask sends a request to the owner of a place on the ring and waits for its answer.
func (g *Gateway) ask(ctx context.Context, hash, id uint64, m frame.ToOwner) (frame.ToGateway, error) {
	r, err := g.await(ctx, g.send(hash, id, m))
	return r.message, err
}

// question is a request that a caller waits for.
type question struct {
	hash, id uint64
	answer   <-chan reply
}

func (g *Gateway) send(hash, id uint64, m frame.ToOwner) question {
	wait := make(chan reply, 1) // room for the answer, should nobody wait for it any more
	r := &request{hash: hash, id: id, message: m, reply: wait}
	if err := tooLong(m); err != nil {
		wait <- reply{err: err}
	} else if !g.shardOf(hash).in.push(command{kind: doRequest, what: r}) {
		wait <- reply{err: errClosed}
	}
	return question{hash, id, wait}
}

// tooLong refuses a question with a text of a client for which a frame has no room: its owner would end the link between the nodes.
func tooLong(m frame.ToOwner) *errcode.Error {
	check := func(what, text string) *errcode.Error {
		if len(text) <= frame.TextMax {
			return nil
		}
		return errcode.Errorf(errcode.BadParamValue, "the %s %.40q… has %d bytes, the limit is %d", what, text, len(text), frame.TextMax)
	}
	switch m := m.(type) {
	case *frame.Publish:
		return check("message id", m.ID)
	case *frame.History:
		return cmp.Or(check("serial", m.After), check("serial", m.Until))
	case *frame.Lookup:
		return check("serial", m.Serial)
	case *frame.List:
		return check("prefix", m.Prefix)
	case *frame.PresenceQuery:
		return cmp.Or(check("clientId", m.ClientID), check("connectionId", m.ConnID), check("cursor", m.AfterConn), check("cursor", m.After))
	}
	return nil
}

func (g *Gateway) await(ctx context.Context, q question) (reply, error) {
	select {
	case r := <-q.answer:
		return r, r.err
	case <-ctx.Done():
		g.forget(q)
		return reply{}, ctx.Err()
	}
}

// forget has a request not sent any more, nor again: its caller has gone, and may have asked another node.
func (g *Gateway) forget(q question) {
	g.shardOf(q.hash).in.force(command{kind: doForget, what: q.id})
}
