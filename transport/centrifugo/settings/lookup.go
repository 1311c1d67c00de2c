package settings

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// ChannelOptions returns the options of a channel's namespace, and the part of the name that Regex applies to. ok is false if the
// namespace is not defined.
func (s *Settings) ChannelOptions(channel string) (opts *ChannelOptions, rest string, ok bool) {
	namespace, rest, found := strings.Cut(strings.TrimPrefix(channel, s.Channel.PrivatePrefix), s.Channel.NamespaceBoundary)
	if !found {
		namespace, rest = "", channel
	}
	opts = s.Channel.byName[namespace]
	return opts, rest, opts != nil
}

// IsPrivate reports whether a channel can be subscribed to only with a token.
func (s *Settings) IsPrivate(channel string) bool {
	return strings.HasPrefix(channel, s.Channel.PrivatePrefix)
}

// IsUserLimited reports whether a channel's name lists users.
func (s *Settings) IsUserLimited(channel string) bool {
	return strings.Contains(channel, s.Channel.UserBoundary)
}

// UserAllowed reports whether a channel's name lists the user, or lists no users.
func (s *Settings) UserAllowed(channel, user string) bool {
	parts := strings.Split(channel, s.Channel.UserBoundary)
	return len(parts) == 1 || slices.Contains(strings.Split(parts[len(parts)-1], s.Channel.UserSeparator), user)
}

// PersonalChannel returns the name of a user's personal channel.
func (s *Settings) PersonalChannel(user string) string {
	if namespace := s.Client.SubscribeToUserPersonalChannel.PersonalChannelNamespace; namespace != "" {
		return namespace + s.Channel.NamespaceBoundary + s.Channel.UserBoundary + user
	}
	return s.Channel.UserBoundary + user
}

// RPCOptions returns the options of a method's namespace. ok is false if the namespace is not defined.
func (s *Settings) RPCOptions(method string) (opts RPCOptions, ok bool) {
	namespace, _, found := strings.Cut(method, s.RPC.NamespaceBoundary)
	if !found || namespace == "" {
		return s.RPC.WithoutNamespace, true
	}
	for _, n := range s.RPC.Namespaces {
		if n.Name == namespace {
			return n.RPCOptions, true
		}
	}
	return RPCOptions{}, false
}

// ProxyNamed returns the proxy with a name, preset for DefaultProxy, or nil.
func (s *Settings) ProxyNamed(name string, preset *Proxy) *Proxy {
	if name == DefaultProxy {
		return preset
	}
	for i := range s.Proxies {
		if s.Proxies[i].Name == name {
			return &s.Proxies[i].Proxy
		}
	}
	return nil
}

// IsHTTP reports whether the proxy is called over HTTP. All other endpoints are gRPC targets.
func (p *Proxy) IsHTTP() bool {
	return strings.HasPrefix(p.Endpoint, "http://") || strings.HasPrefix(p.Endpoint, "https://")
}

// HasHistory reports whether publications are retained.
func (o *ChannelOptions) HasHistory() bool { return o.HistorySize > 0 && o.HistoryTTL > 0 }

// ValidData reports whether a publication's payload has the required format.
func (o *ChannelOptions) ValidData(data []byte) bool {
	switch o.PublicationDataFormat {
	case "json":
		return json.Valid(data)
	case "json_object":
		return bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) && json.Valid(data)
	case "binary":
		return true
	}
	return len(data) > 0
}
