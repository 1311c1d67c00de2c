// Package jobs lets the jobs of a worker group read their channels and reply, over plain HTTP (guarantee G15).
//
// A worker has one stream (stream.go), a dialect of the gateway that carries the messages of all its jobs. Its writes arrive in batches
// (batch.go). Each write becomes one fenced publish with a [frame.Receipt] (write.go). A job can also read the earlier turns of its
// conversation (turns.go). After a restore, its first write ends the questions of the backup (restored.go).
// The package keeps no state about jobs, so any node serves any request. Package workers assigns the channels.
package jobs

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
	"innkeeper/transport/internal/httpbody"
	"innkeeper/transport/internal/jsonscan"
)

// The paths on the client listener. They are outside of /worker-groups, because that is forwarded to the leader.
const (
	StreamPath = "/jobs/stream"
	attachPath = "/jobs/attach"
	writePath  = "/jobs/write"
	turnsPath  = "/jobs/turns"
)

const (
	// maxItems bounds the writes, attaches or detaches of a request.
	maxItems     = 200
	maxBodyBytes = 1 << 20
	// maxBodyValues bounds the memory for decoding a body.
	maxBodyValues = maxItems * (maxNames + 16)
	// drainBytes is how much of an oversized body is discarded, so that its sender reads the refusal instead of a reset.
	drainBytes = 16 << 20
)

// Serves reports whether a path belongs to the API.
func Serves(path string) bool {
	return path == StreamPath || path == attachPath || path == writePath || path == turnsPath
}

// API serves the requests for which Serves is true.
type API struct {
	Gateway *gateway.Gateway
	Keys    *auth.Keys
	// Authorize authenticates a request, and Fail writes an error, as the REST API does.
	Authorize func(*http.Request, func(auth.Identity) *errcode.Error) (auth.Identity, *errcode.Error)
	Fail      func(http.ResponseWriter, *http.Request, *errcode.Error)
	// AheadAtRestore reports whether serials were ahead of the clock at the time of the latest restore. It may be nil.
	AheadAtRestore func(restoreMs int64) bool

	reserve  reserve
	erasures erasures
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := a.serve(w, r); err != nil {
		a.Fail(w, r, err)
	}
}

func (a *API) serve(w http.ResponseWriter, r *http.Request) *errcode.Error {
	method, route := http.MethodPost, a.write
	switch r.URL.Path {
	case StreamPath:
		method, route = http.MethodGet, a.stream
	case attachPath:
		route = a.attach
	case turnsPath:
		route = a.turns
	}
	if r.Method != method {
		w.Header().Set("Allow", method)
		return errcode.Errorf(errcode.MethodNotAllowed, "method %s is not allowed here; use %s", r.Method, method)
	}
	id, err := a.Authorize(r, isWorker)
	if err != nil {
		return err
	}
	return route(w, r, id)
}

func isWorker(id auth.Identity) *errcode.Error {
	switch {
	case id.Token != nil:
		return errcode.Errorf(errcode.BasicOnly, "workers must authenticate with an API key, not with a token")
	case !id.Capability.AllowsSomewhere(auth.Work):
		return errcode.Errorf(errcode.NoCapability, `the key %s lacks the operation "work"; add it to the key's capability, as in "chat:*": ["work"]`, id.KeyName)
	}
	return nil
}

// authenticateJob checks the token of an assignment that a worker presents.
func (a *API) authenticateJob(worker *auth.Identity, token string) (auth.Identity, *errcode.Error) {
	id, err := a.Keys.Authenticate(auth.Credentials{Token: token})
	if err != nil {
		return id, err
	}
	if id.KeyName != worker.KeyName || id.Assignment().Group == "" {
		return id, errcode.Errorf(errcode.BadParamValue, "the token is not that of an assignment with receipts for the key %s", worker.KeyName)
	}
	return id, nil
}

// readBody decodes a JSON body into v, and also returns it.
func readBody(r *http.Request, limit int, v any) ([]byte, *errcode.Error) {
	body, err := httpbody.Read(nil, r, int64(limit))
	if refusal, ok := errors.AsType[*errcode.Error](err); ok {
		return nil, refusal
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		_, _ = io.CopyN(io.Discard, r.Body, drainBytes)
		return nil, errcode.Errorf(errcode.TooLarge, "the body has more than %d bytes; send less data", limit).WithStatus(http.StatusRequestEntityTooLarge)
	}
	if err != nil {
		return nil, errcode.IncompleteBody()
	}
	if _, values := jsonscan.Count(body); values > maxBodyValues {
		return nil, errTooManyItems
	}
	if err := json.Unmarshal(body, v); err != nil {
		return nil, errcode.Errorf(errcode.BadBody, "the body is not a valid request: %.200v", err)
	}
	return body, nil
}

var errTooManyItems = errcode.Errorf(errcode.BadParamValue, "the request is too long; send at most %d entries in each list, with %d names each", maxItems, maxNames)

// unavailable omits the text of other errors than a missing feature, because it can contain internal addresses.
func unavailable(err error) *errcode.Error {
	reason := "another node of the cluster could not be reached in time"
	if unsupported, ok := errors.AsType[*protocol.UnsupportedError](err); ok {
		reason = unsupported.Reason
	}
	return errcode.Errorf(errcode.Timeout, "%s; retry, or use another node", reason).WithStatus(http.StatusServiceUnavailable)
}

// failure is an error within a response of JSON lines.
type failure struct {
	Message    string `json:"message"`
	Code       int    `json:"code"`
	StatusCode int    `json:"statusCode"`
}

func failureOf(err *errcode.Error) *failure {
	if err == nil {
		return nil
	}
	return &failure{err.Message, err.Code, err.StatusCode}
}

// heartbeat is sent once per second on responses of JSON lines, so that a worker notices a hung node.
const heartbeat = "{}\n"

func setLineHeaders(h http.Header) {
	h.Set("Content-Type", "application/x-ndjson")
	h.Set("Cache-Control", "no-store, no-transform")
	h.Set("X-Accel-Buffering", "no")
}

func appendLine(dst []byte, v any) []byte {
	line, _ := json.Marshal(v) // strings and numbers always encode
	return append(append(dst, line...), '\n')
}
