package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"innkeeper/actor/std/bom"
	"innkeeper/actor/std/sleep"
	"innkeeper/transport/errcode"
)

const (
	// heartbeat is the longest time between two batches, unless a round of polls takes longer.
	heartbeat    = 2 * time.Second
	writeTimeout = 10 * time.Second
	maxTestEvent = 1 << 20 // bytes of the request
)

// Server serves the console on the admin listener, which checks the role and writes the audit log. All fields are required.
type Server struct {
	Hub     *Hub
	Cluster Cluster
	HasApp  func(app string) bool
	// Spell returns the form that a part of a protocol's channel name has in Innkeeper's names.
	Spell func(text string) string
	// Permit is called when a stream begins. The stream ends when the result returns false.
	Permit func() (valid func() bool)
	// Publish sends a test event.
	Publish func(ctx context.Context, app, channel string, e TestEvent) error
}

// TestEvent is a message that a viewer sends.
type TestEvent struct {
	Protocol string `json:"protocol"` // in which the channel is named
	Name     string `json:"name"`
	Data     string `json:"data"`
}

// Stream writes one Batch per line. The first one arrives when the nodes have begun to watch.
func (s *Server) Stream(w http.ResponseWriter, r *http.Request) {
	f, refusal := s.parseFilter(r.URL.Query())
	if refusal != nil {
		refuse(w, refusal)
		return
	}
	ctx, valid, v := r.Context(), s.Permit(), newViewer(s.Hub, s.Cluster, f)
	defer v.close(context.WithoutCancel(ctx))
	b, err := v.next(ctx)
	if err != nil {
		refuse(w, errcode.Errorf(errcode.Busy, "%v", err))
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return
	}
	out := http.NewResponseController(w)
	for written := (time.Time{}); err == nil && valid(); b, err = v.next(ctx) {
		if len(b.Entries) > 0 || b.Skipped > 0 || time.Since(written) >= heartbeat {
			written = time.Now()
			out.SetWriteDeadline(written.Add(writeTimeout)) // not every writer has deadlines
			if json.NewEncoder(w).Encode(b) != nil || out.Flush() != nil {
				return
			}
		}
		if !sleep.For(ctx, v.pause()) {
			return
		}
	}
}

func (s *Server) parseFilter(q url.Values) (f Filter, refusal *errcode.Error) {
	for _, name := range []string{"channel", "user", "connection"} {
		if n := len(q.Get(name)); n > maxText {
			return f, errcode.Errorf(errcode.BadParamValue, "parameter %s has %d bytes, the limit is %d", name, n, maxText)
		}
	}
	f = Filter{App: q.Get("app"), User: q.Get("user"), Connection: q.Get("connection")}
	if text := q.Get("channel"); text != "" {
		f.Channel = slices.Compact([]string{text, s.Spell(text)})
	}
	var err error
	if f.Types, err = ParseTypes(strings.Join(q["type"], ",")); err != nil {
		return f, errcode.Errorf(errcode.BadParamValue, "%v", err)
	}
	return f, s.checkApp(f.App)
}

func (s *Server) checkApp(app string) *errcode.Error {
	switch {
	case app == "":
		return errcode.Errorf(errcode.BadParamValue, "parameter app is missing; innkeeper apps list shows the IDs")
	case !s.HasApp(app):
		return errcode.Errorf(errcode.NotFound, "there is no app %.100q; innkeeper apps list shows the IDs", app)
	}
	return nil
}

// SendTestEvent publishes the TestEvent in the body on the app and channel in the query.
func (s *Server) SendTestEvent(w http.ResponseWriter, r *http.Request) {
	if err := s.sendTestEvent(w, r); err != nil {
		refuse(w, errcode.From(err))
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (s *Server) sendTestEvent(w http.ResponseWriter, r *http.Request) error {
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		return errcode.Errorf(errcode.Forbidden, "cross-origin requests that change state are not allowed")
	}
	q := r.URL.Query()
	if refusal := s.checkApp(q.Get("app")); refusal != nil {
		return refusal
	}
	var e TestEvent
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxTestEvent))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return errcode.Errorf(errcode.TooLarge, "the body exceeds %d bytes; send less data", maxTestEvent)
	}
	if err == nil {
		err = json.Unmarshal(bom.Strip(body), &e)
	}
	if err != nil {
		return errcode.Errorf(errcode.BadBody, "the body must be a JSON object with the strings protocol, name and data: %v", err)
	}
	return s.Publish(r.Context(), q.Get("app"), q.Get("channel"), e)
}

// refuse writes an error as the admin API does. Status 401 is reserved for the viewer's own credentials.
func refuse(w http.ResponseWriter, err *errcode.Error) {
	status := err.StatusCode
	if status == http.StatusUnauthorized {
		status = http.StatusBadRequest
	}
	body, _ := json.Marshal(map[string]any{"error": map[string]any{"message": err.Message, "statusCode": status}}) // plain data
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	fmt.Fprintf(w, "%s\n", body)
}
