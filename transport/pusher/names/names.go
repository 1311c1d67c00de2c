// Package names translates between Pusher's channel names and Innkeeper's.
//
// The mapping is that of Ably's Pusher adapter: x is public:x, private-x is private:x, presence-x is presence:x, private-ablyroot-x
// is x, and a semicolon stands for a colon. A client without a signature can therefore reach only the namespace public.
package names

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf8"

	"innkeeper/transport/channelname"
)

const (
	// MaxLength is the length limit of channel names and event names, in characters.
	MaxLength = 200
	// MaxUserID is the length limit of user IDs, in bytes.
	MaxUserID = 512

	// UserPrefix starts the name of the channel on which backends reach one user.
	UserPrefix = "#server-to-user-"
	// CacheMisses is the Innkeeper channel that carries cache misses to webhooks.
	CacheMisses = channelname.InternalPrefix + "cache-misses"

	rootPrefix    = "private-ablyroot-"
	userNamespace = "pusher-user:"
)

// Kind determines how a subscription is authorized.
type Kind uint8

// The kinds of channels.
const (
	Public Kind = iota
	Private
	Presence
	User // a #server-to-user- channel
)

// Name is a valid Pusher channel name.
type Name struct {
	Pusher    string
	Channel   string // the Innkeeper channel
	Kind      Kind
	Cache     bool
	Encrypted bool
}

// Parse validates a Pusher channel name and maps it to its Innkeeper channel.
func Parse(name string) (Name, error) {
	if id, ok := strings.CutPrefix(name, UserPrefix); ok {
		if err := CheckUserID(id); err != nil {
			return Name{}, err
		}
		return Name{Pusher: name, Channel: UserChannel(id), Kind: User}, nil
	}
	if err := checkCharacters(name); err != nil {
		return Name{}, err
	}
	n, mapped := Name{Pusher: name, Kind: Private}, strings.ReplaceAll(name, ";", ":")
	if rest, ok := strings.CutPrefix(mapped, rootPrefix); ok {
		if channelname.Validate(rest) != nil || strings.HasPrefix(rest, userNamespace) {
			return Name{}, fmt.Errorf("invalid channel name %q: %q is reserved or is not a channel name", name, rest)
		}
		n.Channel = rest
	} else if rest, ok := strings.CutPrefix(mapped, "private-"); ok {
		n.Channel, n.Encrypted = "private:"+rest, strings.HasPrefix(rest, "encrypted-")
	} else if rest, ok := strings.CutPrefix(mapped, "presence-"); ok {
		n.Channel, n.Kind = "presence:"+rest, Presence
	} else {
		n.Channel, n.Kind = "public:"+mapped, Public
	}
	n.Cache = IsCache(n.Channel)
	return n, nil
}

func checkCharacters(name string) error {
	if name == "" {
		return errors.New("the channel name is missing")
	}
	for _, c := range name {
		letterOrDigit := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !letterOrDigit && !strings.ContainsRune("_-=@,.;", c) {
			return fmt.Errorf("invalid channel name %.60q: it contains %q; use letters, digits and _ - = @ , . ;", name, c)
		}
	}
	if len(name) > MaxLength {
		return fmt.Errorf("invalid channel name %.60q: it has %d characters, the limit is %d", name, len(name), MaxLength)
	}
	return nil
}

// FromChannel returns the Pusher name of an Innkeeper channel. It reports false for the channels of users, and for those that no
// Pusher name maps to.
func FromChannel(channel string) (Name, bool) {
	escaped := strings.ReplaceAll(channel, ":", ";")
	candidate := ""
	switch namespace, rest, _ := strings.Cut(escaped, ";"); namespace {
	case "public":
		candidate = rest
	case "private", "presence":
		candidate = namespace + "-" + rest
	}
	if candidate != "" {
		if n, err := Parse(candidate); err == nil && n.Channel == channel {
			return n, true
		}
	}
	n, err := Parse(rootPrefix + escaped)
	return n, err == nil && n.Channel == channel
}

// Display returns the name under which operators know an Innkeeper channel in Pusher's protocol. Channels outside Pusher's namespaces
// keep their name.
func Display(channel string) string {
	if escaped, ok := strings.CutPrefix(channel, userNamespace); ok {
		if id, err := url.PathUnescape(escaped); err == nil {
			return UserPrefix + id
		}
	}
	if n, ok := FromChannel(channel); ok && !strings.HasPrefix(n.Pusher, rootPrefix) {
		return n.Pusher
	}
	return channel
}

// NeedsSignature reports whether an Innkeeper channel is one of Pusher's private, presence or user channels.
func NeedsSignature(channel string) bool {
	switch namespace, _, _ := strings.Cut(channel, ":"); namespace + ":" {
	case "private:", "presence:", userNamespace:
		return Display(channel) != channel
	}
	return false
}

// SearchText returns the form that a part of a Pusher name has in the name of its Innkeeper channel.
func SearchText(text string) string {
	text = strings.ReplaceAll(text, ";", ":")
	for _, form := range [][2]string{{rootPrefix, ""}, {"private-", "private:"}, {"presence-", "presence:"}, {UserPrefix, userNamespace}} {
		if n := len(form[0]); len(text) >= n && strings.EqualFold(text[:n], form[0]) && form[1]+text[n:] != "" {
			return form[1] + text[n:]
		}
	}
	return text
}

// ChannelPrefix returns a prefix of all Innkeeper channels whose Pusher names start with prefix. Other channels may have it too.
func ChannelPrefix(prefix string) string {
	mapped := strings.ReplaceAll(prefix, ";", ":")
	if rest, ok := strings.CutPrefix(mapped, rootPrefix); ok {
		return rest
	}
	if strings.HasPrefix(rootPrefix, prefix) || strings.HasPrefix("presence", prefix) {
		return "" // names of several namespaces start like this
	}
	for _, namespace := range []string{"private", "presence"} {
		if rest, ok := strings.CutPrefix(mapped, namespace+"-"); ok {
			return namespace + ":" + rest
		}
	}
	return "public:" + mapped
}

// IsCache reports whether an Innkeeper channel is one of Pusher's cache channels.
func IsCache(channel string) bool {
	namespace, rest, _ := strings.Cut(channel, ":")
	switch namespace {
	case "private":
		return strings.HasPrefix(strings.TrimPrefix(rest, "encrypted-"), "cache-")
	case "public", "presence":
		return strings.HasPrefix(rest, "cache-")
	}
	return false
}

// UserChannel returns the Innkeeper channel that reaches a user's connections.
func UserChannel(id string) string { return userNamespace + url.PathEscape(id) }

// CheckUserID validates the ID of a user or a presence member.
func CheckUserID(id string) error {
	switch {
	case id == "":
		return errors.New("the user ID is missing or empty")
	case id == "*":
		return errors.New(`the user ID "*" is reserved; use another ID`)
	case len(id) > MaxUserID:
		return fmt.Errorf("the user ID %.40q has %d bytes, the limit is %d", id, len(id), MaxUserID)
	case !utf8.ValidString(id):
		return fmt.Errorf("the user ID %.40q is not valid UTF-8", id)
	}
	return nil
}

// CheckEvent validates the name of an event that a backend or a client sends.
func CheckEvent(name string) error {
	switch n := utf8.RuneCountInString(name); {
	case n == 0:
		return errors.New("the event name is missing")
	case n > MaxLength:
		return fmt.Errorf("the event name %.60q has %d characters, the limit is %d", name, n, MaxLength)
	case IsReservedEvent(name):
		return fmt.Errorf("the event name %q is reserved; use a name that does not start with %q or %q", name, "pusher:", "pusher_internal:")
	}
	return nil
}

// IsReservedEvent reports whether clients would take an event for a message of the protocol itself.
func IsReservedEvent(name string) bool {
	return strings.HasPrefix(name, "pusher:") || strings.HasPrefix(name, "pusher_internal:")
}

// IsClientEvent reports whether an event has the prefix that client events need.
func IsClientEvent(name string) bool { return strings.HasPrefix(name, "client-") }
