package errcode

import "net/http"

// IncompleteBody is the retryable error for a request whose body could not be read. It omits the cause, which names the node's address.
func IncompleteBody() *Error {
	return Errorf(Timeout, "the body of the request did not arrive completely; retry, or use another node").WithStatus(http.StatusServiceUnavailable)
}
