// Package grant describes what a token, a proxy or the server API allows a client. Times are Unix seconds, and 0 means never.
package grant

import "innkeeper/transport/centrifugo/capability"

// Connection authenticates a connection.
type Connection struct {
	User     string // empty for an anonymous user
	ExpireAt int64
	Info     []byte // shown to other clients
	Meta     []byte // shown only to the backend
	Data     []byte // returned in the connect result
	Caps     capability.Set
	Subs     map[string]Subscription // server-side subscriptions
	Passive  bool                    // see auth.ClaimPassive
}

// Subscription allows a subscription to one channel.
type Subscription struct {
	ExpireAt int64
	Info     []byte // shown to other clients
	Data     []byte // returned in the subscribe result
	Allow    capability.Ops
	Override Override
}

// Override replaces channel options for one subscription. A nil field keeps the namespace's value.
type Override struct {
	Presence, JoinLeave, ForcePushJoinLeave, ForcePositioning, ForceRecovery *bool
}

// Refresh extends or ends a connection or a subscription. Nil fields keep their values.
type Refresh struct {
	Expired  bool
	ExpireAt int64
	Info     []byte
	Meta     []byte
	Caps     capability.Set
}
