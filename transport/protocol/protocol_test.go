package protocol

import (
	"net/http"
	"testing"

	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/resources"
)

// apidiff cannot follow an alias to a type with another name, so this test covers the released signature.
func TestReleasedFailFunctionsStillWork(t *testing.T) {
	var got int
	var fail resources.Fail = func(_ http.ResponseWriter, _ *http.Request, e *ErrorInfo) { got = e.WithStatus(429).StatusCode }
	if fail(nil, nil, errcode.New(errcode.Busy)); got != 429 {
		t.Errorf("status %d, want 429", got)
	}
}
