package errcode

// causeOverload is Detail["cause"] of a Busy error that asks the client to slow down.
const causeOverload = "overload"

// Overloaded returns a Busy error for a request that was refused because its app causes too much load.
func Overloaded(message string) *Error {
	e := Errorf(Busy, "%s", message)
	e.Detail = map[string]string{"cause": causeOverload}
	return e
}

// IsOverload reports whether e was made by Overloaded.
func IsOverload(e *Error) bool { return e.Code == Busy && e.Detail["cause"] == causeOverload }
