// Package gateway holds a node's client connections, counts their attachments and fans messages out to them. It is independent of
// any client protocol: a [Dialect] parses what clients send and calls the methods of [Conn], and its [Encoder] produces what they
// receive. docs/internals/gateway.md describes the structure and how to add a dialect.
//
// Channels live with the owners of their partitions. The gateway sends to owners through [Owners] and receives from them through
// [Gateway.FromOwner]; it knows nothing about membership or consensus.
//
// # Concurrency
//
// Each connection has at most one goroutine, its read loop, which owns the connection's attachment set. The hub is divided into
// shards. Each shard has one goroutine that owns the channels, attachments and requests of some partitions, and takes commands from
// a bounded queue. One goroutine checks the liveness of all connections, one expires tokens, and one publishes on metachannels.
// [Gateway.Close] stops them all and waits.
//
// Only read loops and callers of request methods such as [Channels.Publish] may block. They wait for room in a shard's queue or in the
// connection's publish window, which applies backpressure through TCP. Shards, Routed, Unrouted, Fence and FromOwner never block.
//
// # Guarantees
//
// An attach is answered after the owner has confirmed a registration that includes it; a detach is answered at once. Registrations
// carry absolute counts and an increasing version. Without a session to the owner, counting continues and attaches and requests wait.
//
// A connection receives the deliveries of a channel once each, in the owner's order. The gateway fetches what it has missed, and
// reports a loss to clients only if the owner no longer has the messages either.
//
// Publishes go to the owner in arrival order and are repeated on each new session until they are answered; owners drop duplicates by
// connection and MsgSerial. A client receives results in the order of its publishes. After Config.RequestTimeout the result is an
// error, and the outcome of the publish is unknown. Appends to one message may first be joined; see rollup.go.
//
// Nothing is dropped silently. A full outbox closes the connection and asks the client to reconnect. A full shard queue makes
// FromOwner return false, which restarts the session with that owner.
package gateway
