package transport

import (
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
)

// CredentialsChanged has all connections looked at again, after keys or revocations were replaced: those whose key is
// gone or shut end for good, those whose token was revoked end or are asked for another one. It returns when that is done.
func (g *Gateway) CredentialsChanged() { g.sweeper.each(g.judge) }

// judge looks at one connection's credentials.
func (g *Gateway) judge(c *conn) {
	id := c.who.Load()
	if id == nil {
		return
	}
	if err := g.cfg.Auth.Refusal(id.KeyName); err != nil {
		c.fail(endRevoked, 1008, err)
		return
	}
	g.lapses.watch(c)
}

// reauth serves an AUTH: the connection goes on under another token of the same client. Channels that the token does not
// allow fail one by one.
func (c *conn) reauth(pm *wire.ProtocolMessage) {
	id, err := c.newIdentity(pm.AccessToken)
	if err != nil {
		why := endAuth
		if errcode.IsTokenError(err.Code) || err.StatusCode == tryElsewhere {
			why = endRenew // the client comes back, and resumes
		}
		c.refuse(why, err)
		return
	}
	c.identity = id
	c.who.Store(&id)
	c.sendConnected(nil)
	c.recheckAttachments()
	c.g.judge(c)
}

// refuse ends the connection for its credentials. Where the server cannot judge them at the moment, the client comes back by itself.
func (c *conn) refuse(why ending, err *errcode.Error) {
	if err.StatusCode == tryElsewhere {
		c.dismiss(why, err)
		return
	}
	c.fail(why, 1008, err)
}

func (c *conn) newIdentity(token string) (auth.Identity, *errcode.Error) {
	if token == "" {
		return auth.Identity{}, errcode.Errorf(errcode.Unauthorized, "AUTH without an accessToken")
	}
	offer := auth.Credentials{Token: token}
	if c.identity.Concrete() {
		offer.ClientID = c.identity.ClientID
	}
	id, err := c.g.cfg.Auth.Authenticate(offer)
	switch {
	case err != nil:
		return id, err
	case id.App != c.identity.App:
		return id, errcode.Errorf(errcode.IdentityMismatch, "the token belongs to another app than the connection")
	case id.ClientID != c.identity.ClientID && c.identity.ClientID != auth.Wildcard:
		// Who could be any client may become one; nobody else changes.
		return id, errcode.Errorf(errcode.IdentityMismatch, "the clientId of the token differs from that of the connection")
	}
	return id, nil
}

// recheckAttachments holds what the attachments ask for against the new capability: they lose what it does not allow, and
// get what the one before did not.
func (c *conn) recheckAttachments() {
	for i := c.attachments.len() - 1; i >= 0; i-- {
		a := c.attachments.list[i] // forget moves only those behind it
		name, err := channelname.Parse(a.name)
		if err != nil {
			continue // it was attached under this name
		}
		order := c.order(name, a.demand)
		if a.hasFailed() { // the client knows that it is not attached, and is told no more until it tries again
			if a.asked = order.granted; order.granted == 0 {
				c.forget(a.name)
			}
			continue
		}
		if order.granted == 0 {
			c.failChannel(a, errcode.Errorf(errcode.NoCapability, "the new token allows none of the channel's modes on %q", name.Resource()))
			continue
		}
		a.asked = order.granted
		order.a, order.number = a, a.orders
		c.g.shardOf(a.hash).in.push(command{kind: doInspect, what: func(s *shard) { s.regrant(order) }})
	}
}

// regrant gives an attachment other modes, and occupancy events where they are allowed or not any more. The client hears
// of it by an ATTACHED that says that nothing was missed. An ATTACH that is not answered yet goes on from where it began.
func (s *shard) regrant(o *attachOrder) {
	a := o.a
	if a.ch == nil || o.granted == a.granted && (o.watch == nil) == (a.watch == nil) {
		return
	}
	o.serial, o.rewind = a.serial, a.rewind
	s.attach(s.at(a.hash), o)
}
