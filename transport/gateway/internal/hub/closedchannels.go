package hub

import (
	"slices"

	"innkeeper/cluster/ring"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway/dialect"
)

// ClosedChannels has the channels that a backend has closed (decision 0195).
type ClosedChannels interface {
	// Refusal returns the error for the clients of a closed channel, and nil for any other channel. It must not block.
	Refusal(app, channel string) *errcode.Error
	// UserRefusal returns the error for a user who is removed from a channel, and nil for any other user. It must not block.
	UserRefusal(app, channel, clientID string) *errcode.Error
	// HasRemovals is a quick test that is false if no user is removed from a channel.
	HasRemovals(app, channel string) bool
}

// ClosedError returns the error for a subscription to a channel that is closed for a client, or nil. It runs on the caller's goroutine.
func (h *Hub) ClosedError(c *Client, key ChannelKey, granted Subscription) *errcode.Error {
	return closedTo(h.cfg, c, key, granted)
}

// closedTo exempts jobs, because they may still have to save their work.
func closedTo(cfg *Config, c *Client, key ChannelKey, granted Subscription) *errcode.Error {
	if cfg.Closed == nil || granted.ofJob {
		return nil
	}
	if err := cfg.Closed.Refusal(key.App, key.Name); err != nil || !cfg.Closed.HasRemovals(key.App, key.Name) {
		return err
	}
	for _, user := range usersOf(c, granted) {
		if err := cfg.Closed.UserRefusal(key.App, key.Name, user); err != nil {
			return err
		}
	}
	return nil
}

// usersOf returns the users of a connection, and that of a subscription's entrant, which the connection may not have yet.
func usersOf(c *Client, s Subscription) []string {
	users := c.connection().Users()
	if s.Options != nil && s.Options.Enter != nil {
		users = append(users, s.Options.Enter.ClientID)
	}
	return users
}

// attachmentsOf returns a new slice with the attachments for which usersOf has a user, or with all if that is empty.
func attachmentsOf(all []*Attachment, user string) (own []*Attachment) {
	if user == "" {
		return slices.Clone(all)
	}
	for _, a := range all {
		options := a.granted.Options
		enters := options != nil && options.Enter != nil && options.Enter.ClientID == user
		if enters || a.conn.connection().HasUser(user) {
			own = append(own, a)
		}
	}
	return own
}

// DetachAll ends the attachments to a channel that Config.Closed already refuses, and waits for that. The shard checks each attach too, so
// a concurrent one is either refused or ended here. Unless user is empty, only that user's attachments are checked.
func (h *Hub) DetachAll(app, channel, user string) {
	if user != "" && h.cfg.Closed.UserRefusal(app, channel, user) == nil { // admitted again
		return
	}
	hash := ring.Hash(app, channel)
	s := h.shardOf(hash)
	s.inspect(func() {
		ch := s.partitions.at(hash).channel(app, channel)
		if ch == nil {
			return
		}
		for _, a := range attachmentsOf(ch.attachments, user) {
			if err := closedTo(h.cfg, a.conn, a.key, a.granted); err != nil {
				s.attacher.fail(a, dialect.Detached{Err: err, Permanent: true}, false)
			}
		}
	})
}

// refuseClosed fails an attach to a closed channel, and reports whether it did.
func (t *attacher) refuseClosed(a *Attachment, u *Update) bool {
	err := closedTo(t.cfg, a.conn, a.key, u.Subscription)
	if err == nil {
		return false
	}
	a.handled, a.ref = u.Number, u.Ref
	if a.channel == nil { // otherwise the channel's counts include the previous subscription
		a.granted = u.Subscription
	}
	t.fail(a, dialect.Detached{Err: err, Permanent: true}, false)
	return true
}
