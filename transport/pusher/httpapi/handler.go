// Package httpapi serves Pusher's signed HTTP API, which backends use to trigger events and to query channels.
package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
	"innkeeper/transport/internal/httpbody"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/exchange"
	"innkeeper/transport/pusher"
	"innkeeper/transport/pusher/signature"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/web/standing"
)

const (
	// maxBodyBytes leaves room for the escaping in a batch of large events. The size limit of an event applies to its decoded data.
	maxBodyBytes = 4 << 20
	// maxParallel bounds the hooks and the queries that one request has in flight.
	maxParallel = 16
)

// Handler serves the API. All fields are required.
type Handler struct {
	Apps     *pusher.Apps
	Gateway  *gateway.Gateway
	Standing func() standing.Standing
	// Incarnation numbers the successive apps that have used an ID.
	Incarnation func(app string) int
	// Count meters an authenticated request. limited means that the app's request rate refused it.
	Count func(app string, failed, limited bool)
}

// request is an authenticated request.
type request struct {
	*http.Request
	gateway *gateway.Gateway
	apps    *pusher.Apps
	app     *pusher.App
	secret  string // the one that has signed it
	query   signature.Query
	body    []byte
	operand string // the channel name or user ID in the path

	handler     *Handler
	incarnation int
}

// Check implements exchange.Grant.
func (r *request) Check() *errcode.Error {
	now := r.apps.ByKey(r.app.Key)
	if now == nil || now.ID != r.app.ID || !now.Accepts(r.secret) || now.Disabled || r.handler.Incarnation(now.ID) != r.incarnation {
		return failure(http.StatusUnauthorized, "the app was disabled or its credentials were changed during the request")
	}
	return nil
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer, err := h.serve(w, r)
	if err != nil {
		h.report(r, errcode.From(err))
		Fail(w, r, errcode.From(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if _, empty := answer.(struct{}); empty {
		io.WriteString(w, "{}")
		return
	}
	body, _ := json.Marshal(answer) // maps and structs of plain values
	w.Write(body)                   // always 200 and an object: the PHP library throws on anything else
}

// report shows a refusal in the debug console of the app that the request's key names.
func (h *Handler) report(r *http.Request, err *errcode.Error) {
	if !h.Gateway.Config().Console.Active() {
		return
	}
	route, _ := parseRoute(r.URL)
	id, kind, shown := "", console.Request, *err
	if app := h.Apps.ByKey(signature.ParseQuery(r.URL.RawQuery)["auth_key"]); app != nil {
		id, shown.Message = app.ID, h.Apps.Redact(app, err.Message)
	}
	if route.endpoint != nil && strings.HasSuffix(route.endpoint.prefix, "events") {
		kind = console.Publish
	}
	h.Gateway.ReportRequest(r, id, pusher.Protocol, kind, &shown)
}

func (h *Handler) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	route, _ := parseRoute(r.URL)
	switch {
	case route.endpoint == nil:
		return nil, failure(http.StatusNotFound, "%.200q is not an endpoint of Pusher's HTTP API", r.URL.Path)
	case r.Method != route.endpoint.method:
		w.Header().Set("Allow", route.endpoint.method)
		return nil, failure(http.StatusMethodNotAllowed, "%.200q needs the method %s", r.URL.Path, route.endpoint.method)
	}
	req := &request{Request: r, gateway: h.Gateway, apps: h.Apps, query: signature.ParseQuery(r.URL.RawQuery), operand: route.operand}
	var err error
	if req.app, req.secret, err = h.authenticate(w, r, route, req.query); err != nil {
		return nil, err
	}
	req.handler, req.incarnation = h, h.Incarnation(req.app.ID)
	exchange.Bind(r.Context(), req)
	if r.Method == http.MethodPost {
		exchange.Acknowledge(r.Context())
	}
	if refusal := h.Gateway.Config().Limiters.Of(req.app.ID).Spend(limits.APIRequestRate, 1); refusal != nil {
		h.Count(req.app.ID, true, true)
		return nil, refusal.Info()
	}
	answer, err := req.run(w, route.endpoint)
	h.Count(req.app.ID, err != nil, false)
	return answer, err
}

func (r *request) run(w http.ResponseWriter, e *endpoint) (answer any, err error) {
	if r.body, err = readBody(w, r.Request, r.gateway.Config().Limiters.Of(r.app.ID).MaxRequestSize(maxBodyBytes)); err != nil {
		return nil, err
	}
	if err := r.query.VerifyBody(r.body); err != nil {
		return nil, failure(http.StatusUnauthorized, "%v", err)
	}
	return e.serve(r)
}

func (h *Handler) authenticate(w http.ResponseWriter, r *http.Request, route route, q signature.Query) (_ *pusher.App, secret string, _ error) {
	if err := h.Standing().Known(); err != nil { // the node may know only a secret that was replaced
		return nil, "", err
	}
	app := h.Apps.ByKey(q["auth_key"])
	switch {
	case q["auth_key"] == "":
		return nil, "", failure(http.StatusUnauthorized, "auth_key is missing; requests must be signed, as Pusher's server libraries do")
	case app == nil:
		return nil, "", failure(http.StatusUnauthorized, "%s", h.Apps.ExplainUnknownKey(q["auth_key"]))
	}
	keys := h.Gateway.Config().Auth
	signedWith, err := app.Verify(func(secret string) error { return q.Verify(secret, r.Method, route.signedPaths, keys.Clock.Now()) })
	attempt := auth.Attempt{Remote: r.RemoteAddr, Name: "pusher API " + app.ID, Given: q["auth_signature"], Signed: true, Valid: err == nil, Secret: *signedWith}
	if refusal := keys.Judge(attempt); refusal != nil {
		w.Header().Set("Retry-After", refusal.RetryAfter)
		return nil, "", refusal.Err
	}
	if err != nil {
		return nil, "", failure(http.StatusUnauthorized, "%v", err)
	}
	switch {
	case app.PusherID != route.appID:
		return nil, "", failure(http.StatusUnauthorized, "the key %q belongs to the app ID %q, but the path has %.80q", app.Key, app.PusherID, route.appID)
	case app.Disabled:
		return nil, "", failure(http.StatusForbidden, "the app is disabled")
	}
	return app, *signedWith, nil
}

func readBody(w http.ResponseWriter, r *http.Request, limit int) ([]byte, error) {
	body, err := httpbody.Read(w, r, int64(limit))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, failure(http.StatusRequestEntityTooLarge, "the request body exceeds %d bytes; send fewer events per batch", limit)
	}
	if _, refused := errors.AsType[*errcode.Error](err); err != nil && !refused {
		return nil, invalid(fmt.Errorf("the request body cannot be read: %w", err))
	}
	return body, err
}

func failure(status int, format string, args ...any) *errcode.Error {
	return &errcode.Error{StatusCode: status, Code: status * 100, Message: fmt.Sprintf(format, args...)}
}

func invalid(err error) *errcode.Error { return failure(http.StatusBadRequest, "%v", err) }

// Fail writes an error as plain text, which is how Pusher's libraries show it.
func Fail(w http.ResponseWriter, _ *http.Request, err *errcode.Error) {
	status := err.StatusCode
	switch err.Code {
	case errcode.TooLarge:
		status = http.StatusRequestEntityTooLarge
	case errcode.ChannelLimit, errcode.MonthlyQuota:
		status = http.StatusForbidden
	case errcode.Timeout, errcode.Busy:
		status = http.StatusServiceUnavailable
		w.Header().Set("Retry-After", cmp.Or(w.Header().Get("Retry-After"), "1"))
	}
	http.Error(w, strings.ToValidUTF8(err.Message, "\uFFFD"), status)
}

// inParallel calls f for 0 to n-1, and returns the error with the lowest index.
func inParallel(n int, f func(i int) error) error {
	if n == 1 {
		return f(0)
	}
	errs := make([]error, n)
	var workers sync.WaitGroup
	for worker := range min(n, maxParallel) {
		workers.Go(func() {
			for i := worker; i < n; i += maxParallel {
				if errs[i] = f(i); errs[i] != nil {
					return
				}
			}
		})
	}
	workers.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
