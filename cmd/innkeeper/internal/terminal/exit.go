package terminal

import "fmt"

// Exit codes; the help of the program lists them too. A second signal ends with 128 plus the signal's number.
const (
	ExitOK      = 0 // done, or stopped by a signal
	ExitRefused = 1 // could not start: configuration, port or data directory; refused; or what is shown is bad
	ExitUsage   = 2 // command line not understood
	ExitFailed  = 3 // failed while running, or did not stop in time
)

// ExitError ends the program with a code.
type ExitError struct {
	Code int
	err  error
}

func (e *ExitError) Error() string { return e.err.Error() }

func (e *ExitError) Unwrap() error { return e.err }

// EmptyArgument reports an argument that may be omitted, but must not be empty.
func EmptyArgument(name string) error {
	return fmt.Errorf("%s is empty; give a value, or leave it out (is a shell variable not set?)", name)
}

// WithExitCode returns an error that ends the program with code.
func WithExitCode(code int, err error) error { return &ExitError{code, err} }

// UsageError marks err as a mistake in the command line.
func UsageError(err error) error { return WithExitCode(ExitUsage, err) }
