// Package protocol keeps a name of the released Go API at its original import path.
//
// Deprecated: Use package errcode.
package protocol

import "innkeeper/transport/errcode"

// ErrorInfo is the error that a resources.Fail function receives.
type ErrorInfo = errcode.Error
