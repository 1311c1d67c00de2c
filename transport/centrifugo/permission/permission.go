// Package permission decides what a client may do on a channel, from the options of its namespace and from capabilities.
package permission

import (
	"strings"
	"unicode/utf8"

	"innkeeper/transport/centrifugo/capability"
	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/channelname"
	"innkeeper/transport/gateway"
)

// Channel is a channel with its options.
type Channel struct {
	*settings.ChannelOptions
	Name string

	settings *settings.Settings
	rest     string // the name without its namespace
}

// Resolve finds the options of a channel that the backend names. As in Centrifugo, channel.max_length restricts only clients.
func Resolve(s *settings.Settings, name string) (Channel, error) {
	options, rest, ok := s.ChannelOptions(name)
	switch {
	case !ok:
		return Channel{}, codes.UnknownChannel
	case channelname.CheckAccessible(name) != nil, gateway.IsMeta(name), len(name) > max(s.Channel.MaxLength, channelname.MaxBytes):
		return Channel{}, codes.BadRequest
	}
	return Channel{options, name, s, rest}, nil
}

// ResolveForClient finds the options of a channel that a client names. The name must match channel_regex, or else be ASCII.
func ResolveForClient(s *settings.Settings, name string) (Channel, error) {
	if name == "" {
		return Channel{}, codes.DisconnectBadRequest
	}
	ch, err := Resolve(s, name)
	switch {
	case err != nil:
		return ch, err
	case len(name) > s.Channel.MaxLength:
		return ch, codes.BadRequest
	case ch.Regex != nil && !ch.Regex.MatchString(ch.rest), ch.Regex == nil && utf8.RuneCountInString(name) != len(name):
		return ch, codes.BadRequest
	}
	return ch, nil
}

// Protected reports whether only the backend can grant access to the channel. The options for all clients then apply only to subscribers.
func (ch Channel) Protected() bool {
	return ch.settings.Protected != nil && ch.settings.Protected(ch.Name)
}

// Client is a connection in relation to one channel.
type Client struct {
	User       string
	Subscribed bool
	Granted    capability.Ops // by the connection's caps and the subscription's allow list
}

// Decision is the outcome of the subscribe check.
type Decision uint8

// The decisions.
const (
	Deny Decision = iota
	Allow
	AskProxy
)

// Subscribe decides on a subscribe request without a token.
func (ch Channel) Subscribe(c Client) Decision {
	s := ch.settings
	protected := ch.Protected()
	userLimited := !protected && ch.UserLimitedChannels && s.IsUserLimited(ch.Name)
	switch {
	case s.Channel.PrivatePrefix != "" && strings.HasPrefix(ch.Name, s.Channel.PrivatePrefix):
		return Deny
	case userLimited && c.User != "" && s.UserAllowed(ch.Name, c.User), c.Granted&capability.Subscribe != 0:
		return Allow
	case !userLimited && ch.SubscribeProxyEnabled:
		return AskProxy
	case protected:
		return Deny
	case !userLimited && ch.SubscribeForClient && (c.User != "" || ch.SubscribeForAnonymous), s.Client.Insecure:
		return Allow
	}
	return Deny
}

// MayPublish reports whether the client may publish on a channel without a publish proxy.
func (ch Channel) MayPublish(c Client) bool {
	return ch.allows(c, capability.Publish, ch.PublishForClient, ch.PublishForSubscriber, ch.PublishForAnonymous)
}

// MayReadHistory reports whether the client may read the history, and ask for positioning and recovery.
func (ch Channel) MayReadHistory(c Client) bool {
	return ch.allows(c, capability.History, ch.HistoryForClient, ch.HistoryForSubscriber, ch.HistoryForAnonymous)
}

// MayReadPresence reports whether the client may read the presence, and ask for joins and leaves.
func (ch Channel) MayReadPresence(c Client) bool {
	return ch.allows(c, capability.Presence, ch.PresenceForClient, ch.PresenceForSubscriber, ch.PresenceForAnonymous)
}

func (ch Channel) allows(c Client, op capability.Ops, forClient, forSubscriber, forAnonymous bool) bool {
	if !c.Subscribed && ch.Protected() {
		return c.Granted&op != 0
	}
	return c.Granted&op != 0 || ch.settings.Client.Insecure || (forClient || forSubscriber && c.Subscribed) && (c.User != "" || forAnonymous)
}
