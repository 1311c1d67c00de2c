package client

import (
	"errors"
	"math"
	"time"

	"github.com/centrifugal/protocol"

	"innkeeper/transport/centrifugo/capability"
	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/grant"
	"innkeeper/transport/centrifugo/permission"
)

// refreshed returns a copy of the credentials with a refresh applied.
func (c credentials) refreshed(r grant.Refresh) *credentials {
	c.expireAt = r.ExpireAt
	if len(r.Info) > 0 {
		c.info = r.Info
	}
	if r.Meta != nil || r.Caps != nil {
		extra := *c.extra
		if r.Meta != nil {
			extra.meta = r.Meta
		}
		if r.Caps != nil {
			extra.caps = r.Caps
		}
		c.extra = &extra
	}
	return &c
}

// refresh handles a client's new connection token.
func refresh(x exchange, r *protocol.RefreshRequest) error {
	if r.Token == "" || x.settings.Client.Proxy.Refresh.Enabled {
		return codes.DisconnectBadRequest
	}
	t, err := x.connectionTokens.Connection(r.Token, x.app.cfg.Now())
	switch {
	case err != nil:
		return tokenError(x, err, codes.DisconnectExpired, codes.DisconnectInvalidToken)
	case t.User != x.user():
		return codes.DisconnectInvalidToken
	case t.ExpireAt > 0 && t.ExpireAt <= x.now():
		return codes.Expired
	case channelsChanged(x, t.Subs):
		return codes.DisconnectInsufficientState
	}
	if d := x.app.revoked(t.User, t.Identifier, ""); d != nil {
		return d
	}
	current := x.credentials.Load()
	if t.Caps == nil && current.extra.caps != nil {
		t.Caps = capability.Set{} // a token without caps withdraws them
	}
	next := current.refreshed(grant.Refresh{ExpireAt: t.ExpireAt, Info: t.Info, Meta: t.Meta, Caps: t.Caps})
	next.token = t.Identifier
	x.send(&protocol.Reply{Refresh: &protocol.RefreshResult{Expires: t.ExpireAt > 0, Ttl: x.ttl(t.ExpireAt)}})
	replaceCredentials(x, next)
	x.conn.SetPassive(t.Passive)
	x.Revalidate(x.conn)
	return nil
}

// channelsChanged reports whether a new token has other server-side subscriptions than the connection.
func channelsChanged(x exchange, subs map[string]grant.Subscription) bool {
	for channel := range subs {
		if x.subscription(channel) == nil {
			return true
		}
	}
	for channel, options := range x.conn.Attachments() {
		if _, kept := subs[channel]; !kept && options.Data.(*subscription).source == fromConnectionGrant {
			return true
		}
	}
	return false
}

// replaceCredentials also ends the subscriptions that depended on caps which the connection no longer has.
func replaceCredentials(x exchange, next *credentials) {
	x.credentials.Store(next)
	for channel, options := range x.conn.Attachments() {
		if options.Data.(*subscription).source == fromCaps && next.extra.caps.Ops(channel)&capability.Subscribe == 0 {
			endSubscription(x, channel, codes.UnsubscribeInsufficientState) // the SDK subscribes again, and the namespace decides
		}
	}
	scheduleExpiry(x)
}

// refreshSubscription handles a client's new subscription token.
func refreshSubscription(x exchange, r *protocol.SubRefreshRequest) error {
	sub := x.subscription(r.Channel)
	switch {
	case r.Channel == "":
		return codes.DisconnectBadRequest
	case sub == nil:
		return errNotSubscribed
	case sub.proxied || sub.ServerSide:
		return codes.DisconnectBadRequest
	case r.Token == "":
		return codes.BadRequest
	}
	t, err := verifySubscriptionToken(x, r.Channel, r.Token, codes.DisconnectInvalidToken)
	switch {
	case errors.Is(err, codes.TokenExpired), err == nil && t.ExpireAt > 0 && t.ExpireAt < x.now():
		return codes.DisconnectSubExpired
	case err != nil:
		return err
	case sub.source == fromNamespace: // it needs no token, so none can end it
		x.send(&protocol.Reply{SubRefresh: &protocol.SubRefreshResult{}})
		return nil
	}
	sub.expireAt, sub.info, sub.allow, sub.source = t.ExpireAt, t.Info, t.Allow, fromToken
	x.send(&protocol.Reply{SubRefresh: &protocol.SubRefreshResult{Expires: t.ExpireAt > 0, Ttl: x.ttl(t.ExpireAt)}})
	retainToken(x, t)
	scheduleExpiry(x)
	return nil
}

const never = math.MaxInt64

// deadline returns when to act on an expiry, in Unix milliseconds. A client gets a grace period for its refresh; a proxy is asked immediately.
func deadline(expireAt int64, proxied bool, grace time.Duration) int64 {
	switch {
	case expireAt <= 0 || expireAt > never/2000:
		return never
	case proxied:
		return expireAt * 1000
	}
	return expireAt*1000 + grace.Milliseconds()
}

func connectionDeadline(x exchange) int64 {
	c := &x.settings.Client
	return deadline(x.credentials.Load().expireAt, c.Proxy.Refresh.Enabled, c.ExpiredCloseDelay)
}

func subscriptionDeadline(x exchange, sub *subscription) int64 {
	return deadline(sub.expireAt, sub.proxied, x.settings.Client.ExpiredSubCloseDelay)
}

// scheduleExpiry sets the connection's timer to the earliest deadline.
func scheduleExpiry(x exchange) {
	next := connectionDeadline(x)
	for _, options := range x.conn.Attachments() {
		next = min(next, subscriptionDeadline(x, options.Data.(*subscription)))
	}
	if x.timer != nil {
		x.timer.Stop()
	}
	if x.timer = nil; next == never {
		return
	}
	c := x.conn
	x.timer = time.AfterFunc(time.UnixMilli(next).Sub(x.app.cfg.Now()), func() {
		c.Do(func() { expire(c.Handler().(*session).exchange(c)) })
	})
}

// expire extends or ends what is due.
func expire(x exchange) {
	now := x.app.cfg.Now().UnixMilli()
	if connectionDeadline(x) <= now && !extendConnection(x) {
		x.disconnect(codes.DisconnectExpired)
		return
	}
	for channel, options := range x.conn.Attachments() {
		switch sub := options.Data.(*subscription); {
		case subscriptionDeadline(x, sub) > now || extendSubscription(x, channel, sub):
		case sub.ServerSide:
			x.disconnect(codes.DisconnectSubExpired)
			return
		default:
			endSubscription(x, channel, codes.UnsubscribeExpired)
		}
	}
	scheduleExpiry(x)
}

func extendConnection(x exchange) (extended bool) {
	if !x.settings.Client.Proxy.Refresh.Enabled {
		return false
	}
	r, err := x.proxies.Refresh(x.app.ctx, x.caller())
	if d, ok := errors.AsType[*codes.Disconnect](err); ok {
		x.disconnect(d)
	}
	if err != nil || r.Expired || r.ExpireAt <= x.now() {
		return false
	}
	replaceCredentials(x, x.credentials.Load().refreshed(r))
	return true
}

func extendSubscription(x exchange, channel string, sub *subscription) (extended bool) {
	ch, err := permission.Resolve(x.settings, channel)
	if err != nil || !sub.proxied || !ch.SubRefreshProxyEnabled {
		return false
	}
	r, err := x.proxies.SubRefresh(x.app.ctx, x.caller(), ch.ChannelOptions, channel)
	if err != nil || r.Expired || r.ExpireAt > 0 && r.ExpireAt <= x.now() {
		return false
	}
	if sub.expireAt = r.ExpireAt; len(r.Info) > 0 {
		sub.info = r.Info
	}
	return true
}
