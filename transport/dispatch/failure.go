package dispatch

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/url"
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

// failed returns an error that is retried.
func failed(kind FailureKind, err error) error {
	return &target.Error{Stage: target.Stage(kind), Err: err}
}

// errorOf returns the classification of an error. It is the zero value, a temporary failure, if the error has none.
func errorOf(err error) target.Error {
	if e, ok := errors.AsType[*target.Error](err); ok {
		return *e
	}
	return target.Error{}
}

// InvalidResponse marks an error as a successful response with an unusable body.
func InvalidResponse(err error) error { return failed(FailedAnswer, err) }

// RetryAfter returns the pause that a target asked for in a failed request, or 0.
func RetryAfter(err error) time.Duration { return errorOf(err).RetryAfter }

// needsChange says whether only a change of the rule or its target helps.
func needsChange(err error) bool {
	e := errorOf(err)
	return e.Class == target.Setup || e.Class == target.TooLarge && e.Record != nil
}

// tooLarge says whether a smaller request may be accepted.
func tooLarge(err error) bool { return target.ClassOf(err) == target.TooLarge }

// isRejection reports whether the events in a request may have caused its failure.
func isRejection(err error) bool {
	e := errorOf(err)
	return e.RetryAfter == 0 && (e.Class == target.Refused || e.Class == target.TooLarge)
}

// kindOf is the kind of a failed request; what a sink did not classify is a broken connection.
func kindOf(err error) FailureKind { return FailureKind(cmp.Or(errorOf(err).Stage, target.Broken)) }

// transportFailure turns an error of the HTTP client into one worth showing: the reason for a timeout, and never the
// URL, which can hold a secret.
func transportFailure(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return failed(FailedTimeout, context.Cause(ctx))
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	if dial, ok := errors.AsType[*dialError](err); ok {
		return failed(FailedConnect, dial.err)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return failed(FailedConnect, err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok { // the other end speaks no TLS
		return failed(FailedConnect, err)
	}
	return failed(FailedBroken, err)
}
