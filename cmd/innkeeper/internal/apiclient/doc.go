// Package apiclient is the HTTP client of all commands that call a cluster.
//
// A command embeds [ClientFlags], [OperatorFlags] or [AppFlags], and opens a [Client] with them. [Resolver] fills omitted flags from
// variables and saved contexts. The client adds credentials, follows redirects to the leader and applies timeouts. It returns a [Refusal]
// for an error response, and adds a remedy to network errors.
package apiclient
