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

// failure is why a request was not accepted.
type failure struct {
	kind FailureKind
	err  error
	wait time.Duration // the target asked for a pause of this length; 0: it did not
	gone bool          // it answered 410
	size bool          // it answered 413: the request was too large
	mend bool          // only a change of the rule or its target helps: 101, 3xx, 410, and 413 for a single event

	rejected bool           // the content of the request may be the cause, so other channels may still be accepted
	record   *target.Record // that was rejected; nil if unknown
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

func failed(kind FailureKind, err error) error { return &failure{kind: kind, err: err} }

// classify converts the error of a target to a failure.
func classify(err error) error {
	e, ok := errors.AsType[*target.Error](err)
	if !ok {
		return err
	}
	return &failure{
		kind: FailureKind(cmp.Or(e.Stage, target.Broken)), err: err, wait: e.RetryAfter, size: e.Class == target.TooLarge, mend: e.Class == target.Setup,
		rejected: e.RetryAfter == 0 && (e.Class == target.Refused || e.Class == target.TooLarge), record: e.Record,
	}
}

// InvalidResponse marks an error as a successful response with an unusable body.
func InvalidResponse(err error) error { return failed(FailedAnswer, err) }

// RetryAfter returns the pause that a target asked for in a failed request, or 0.
func RetryAfter(err error) time.Duration {
	if f, ok := errors.AsType[*failure](classify(err)); ok {
		return f.wait
	}
	return 0
}

// needsChange says whether only a change of the rule or its target helps.
func needsChange(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.mend
}

// tooLarge says whether a smaller request may be accepted.
func tooLarge(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.size
}

// isRejection reports whether the events in a request may have caused its failure.
func isRejection(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.rejected
}

// kindOf is the kind of a failed request; what a sink did not classify is a broken connection.
func kindOf(err error) FailureKind {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.kind
	}
	return FailedBroken
}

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
