package target

import (
	"errors"
	"time"
)

// Class tells the dispatcher how to handle a failed Send.
type Class uint8

// The error classes. No class allows a state event to be skipped.
const (
	// Retry is a temporary failure, or one with an unknown outcome.
	Retry Class = iota
	// Refused means that the system rejects a record because of its content. Other channels can proceed.
	Refused
	// TooLarge means that a record or the batch exceeds a size limit.
	TooLarge
	// Setup means that nothing can be delivered until an operator fixes the rule or the system.
	Setup
)

// Stage is how far a failed request got. The values are labels of the failure metrics.
type Stage string

// The stages.
const (
	Connect  Stage = "connect" // no connection was established
	Timeout  Stage = "timeout" // no complete response arrived in time
	Broken   Stage = "broken"  // the connection ended before the response
	Response Stage = "status"  // the system responded with an error
)

// Error is a classified failure of Send. Its text contains no secrets.
type Error struct {
	Class Class
	Stage Stage
	// Code is the system's name for the error, such as "403 AccessDenied" or "42P01". It is empty without a response.
	Code string
	// Record points to the element of the batch that caused a Refused or TooLarge error. It is nil if that is unknown.
	Record *Record
	// RetryAfter is the pause that the system asked for, or 0.
	RetryAfter time.Duration
	Err        error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// ClassOf returns the class of an error. Unclassified errors are retried.
func ClassOf(err error) Class {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Class
	}
	return Retry
}
