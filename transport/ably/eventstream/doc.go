// Package eventstream serves channels to HTTP clients that cannot hold a WebSocket: as server-sent events (GET /sse), or as
// lines of JSON (GET /event-stream).
//
// To the gateway a stream is a connection like any other: [Handler] opens a WebSocket with it through a socket in memory
// (socket.go) and translates frames into events (events.go). So occupancy, capabilities, limits, metering, the expiry of
// tokens, backpressure and resuming need no code here.
//
// # Ids
//
// The id of an event names the client's position in each of its channels (position.go), so any node can resume from it. It
// also has the connection's key: an EventSource that reconnects takes its old connection over, which then counts no more.
//
// # Liveness
//
// HTTP clients answer no pings. The gateway's pings become keepalives, and a ping counts as answered when the client's
// kernel has acknowledged the keepalive (acked_linux.go).
package eventstream
