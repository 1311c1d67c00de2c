package failover

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"innkeeper/transport/ably/wire"
)

var publishPath = regexp.MustCompile(`/channels/[^/]+/messages$`)

// request is a request that can be sent several times, unless it is streamed.
type request struct {
	*http.Request
	body       []byte
	stream     io.Reader // replaces body if that was too large to buffer
	idempotent bool      // it may reach the cluster twice
}

// buffer reads the body of a request, and makes the request idempotent if that is possible. A body above the limit is streamed instead.
// The caller closes the body.
func buffer(in *http.Request, limit int64) (r request, err error) {
	r.Request = in.Clone(in.Context())
	if in.Body != nil && in.ContentLength > limit {
		r.stream = in.Body
		return r, nil
	}
	if in.Body != nil {
		if r.body, err = io.ReadAll(io.LimitReader(in.Body, limit+1)); int64(len(r.body)) > limit {
			r.stream = io.MultiReader(bytes.NewReader(r.body), in.Body)
			return r, err
		}
	}
	switch {
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		r.idempotent = !strings.Contains(r.URL.Path, "/comet/") // its reads consume messages
	case r.Method == http.MethodPost && publishPath.MatchString(r.URL.EscapedPath()):
		r.idempotent = r.deduplicate()
	}
	return r, err
}

func (r request) clone(ctx context.Context) *http.Request {
	out := r.Clone(ctx)
	if r.stream != nil {
		out.Body, out.GetBody = io.NopCloser(r.stream), nil // a node that refuses the connection has read nothing
		return out
	}
	out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(r.body)), nil }
	out.Body, out.ContentLength, out.TransferEncoding = http.NoBody, int64(len(r.body)), nil
	if len(r.body) > 0 {
		out.Body, _ = out.GetBody()
	}
	return out
}

// deduplicate gives a publish an idempotency key, unless it has one or its messages have IDs. It returns false for edits of messages,
// which the cluster does not deduplicate, and for bodies that it cannot read.
func (r request) deduplicate() bool {
	format := wire.JSON
	if strings.Contains(r.Header.Get("Content-Type"), "msgpack") {
		format, _ = wire.ParseFormat("msgpack")
	}
	messages, _, refusal := wire.DecodeMessages(format, r.body)
	if refusal != nil || slices.ContainsFunc(messages, func(m wire.Message) bool { return wire.Changes([]wire.Message{m}) }) {
		return false
	}
	query := r.URL.Query()
	if query.Has("enveloped") {
		return false
	}
	if !query.Has("idempotencyKey") && !slices.ContainsFunc(messages, func(m wire.Message) bool { return m.ID != "" }) {
		r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&idempotencyKey="+rand.Text(), "&")
	}
	return true
}

// unavailable reports whether another node may give a better response.
func unavailable(r *http.Response) bool {
	return r.StatusCode == http.StatusBadGateway || r.StatusCode == http.StatusServiceUnavailable || r.StatusCode == http.StatusGatewayTimeout
}
