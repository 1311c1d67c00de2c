package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Reply is what a system answered to one request.
type Reply struct {
	Status string
	Body   []byte
}

type replyKey struct{}

// WithReply returns a context for Send, in which a target that has replies stores the last one.
func WithReply(ctx context.Context, into *Reply) context.Context {
	return context.WithValue(ctx, replyKey{}, into)
}

// ReportReply stores a reply for the caller of WithReply. Its body must not contain secrets.
func ReportReply(ctx context.Context, reply Reply) {
	if into, ok := ctx.Value(replyKey{}).(*Reply); ok {
		*into = reply
	}
}

// Forever is the Error.RetryAfter of a system that does not want any more events.
const Forever = time.Duration(1<<63 - 1)

// Failed returns an error of the class Retry.
func Failed(stage Stage, err error) error { return &Error{Stage: stage, Err: err} }

// Classify returns the classification of an error. Without one, it returns the zero value, which is a temporary failure.
func Classify(err error) Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return *e
	}
	return Error{}
}

// StageOf returns how far a failed request got. An unclassified error counts as Broken.
func StageOf(err error) Stage { return cmp.Or(Classify(err).Stage, Broken) }

// Excerpt returns the beginning of a reply in a form that is safe to log.
func Excerpt(b []byte) string {
	const most = 200
	if len(b) <= most {
		return fmt.Sprintf("%q", b)
	}
	return fmt.Sprintf("%q…", b[:most])
}
