package dispatch

import (
	"time"

	"innkeeper/transport/dispatch/target"
)

// FailureKind says in what way a request was not accepted.
type FailureKind string

// The kinds of failures.
const (
	FailedConnect FailureKind = "connect" // no connection: refused, unknown host, TLS
	FailedTimeout FailureKind = "timeout" // no complete answer in time
	FailedBroken  FailureKind = "broken"  // the connection ended before the answer did
	FailedStatus  FailureKind = "status"  // answered with a status that is no success
	FailedAnswer  FailureKind = "answer"  // answered with success and a body that says or is something else
)

// FailureKinds are all there are.
var FailureKinds = []FailureKind{FailedConnect, FailedTimeout, FailedBroken, FailedStatus, FailedAnswer}

// InvalidResponse marks an error as a successful response with an unusable body.
func InvalidResponse(err error) error { return target.Failed(target.Body, err) }

// RetryAfter returns the pause that a target asked for in a failed request, or 0.
func RetryAfter(err error) time.Duration { return target.Classify(err).RetryAfter }

// kindOf is the kind of a failed request; what a sink did not classify is a broken connection.
func kindOf(err error) FailureKind { return FailureKind(target.StageOf(err)) }
