// Package backend connects a Go backend to an Innkeeper cluster. It depends only on the standard library.
//
//   - [Work] runs a function for each occupied channel, on exactly one of the processes that call it.
//   - [Watch] keeps an exact set of the occupied channels, and reports each change.
//   - [Receive] verifies and deduplicates webhooks.
//
// The package does not publish or subscribe. Use a realtime SDK or the REST API for that, with the token of a [Job].
package backend
