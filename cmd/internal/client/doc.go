// Package client speaks Ably's protocol to a node. The innkeeper command ships it, and tests use it over real and simulated sockets.
//
// [Conn] is a raw connection: frames in, frames out. [Client] does what the official SDKs do on top of it: it comes back to
// another node, resumes, attaches its channels from where they were, publishes again what was not acknowledged, and keeps
// presence sets. It reports everything that it receives to its [Events].
//
// A Client belongs to one goroutine, the one that calls Run. Everything else, its Events included, happens under its lock.
package client
