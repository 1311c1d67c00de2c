// Package ably is the gateway's dialect for Ably's realtime protocol. It translates between Ably's frames and package gateway, which
// holds all connection and channel state.
//
// Its subpackages are wire (the codec), rest (the REST API), eventstream (server-sent events) and vcdiff (deltas).
package ably
