package doctor

import (
	"context"
	"io"
	"testing"
)

// A node that stops during an upgrade also closes the silent connection.
func TestEarlyCloseNamesBothCauses(t *testing.T) {
	open := func(context.Context, string) (events, error) {
		greeted := false
		return events{close: func() {}, read: func() ([]byte, error) {
			if greeted {
				return nil, io.ErrUnexpectedEOF
			}
			greeted = true
			return []byte("{}"), nil
		}}, nil
	}
	r := holdSilent(t.Context(), "stream", "/sse", open)
	wantIn(t, r.Status+" "+r.Remedy, failed, "proxy_read_timeout", "restarted")
}
