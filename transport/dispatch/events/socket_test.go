package events

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/target"
)

// Over a real socket and with the dispatcher's own client: a connection that is cut after the sink has read the batch
// brings the same bytes again, and nothing is left running after Close.
func TestConnectionCutAfterReading(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	bodies := make(chan string, 10)
	first := true
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		bodies <- string(b)
		if first {
			first = false
			panic(http.ErrAbortHandler) // closes the connection
		}
	}))
	defer server.Close()
	log := newFakeLog()
	r := rule()
	r.URL = server.URL
	d, err := New(Config{Log: log, Rules: []dispatch.Rule{r}})
	if err != nil {
		t.Fatal(err)
	}
	d.Lead(true)
	log.occupy("chat:1")
	sent, again := <-bodies, <-bodies
	d.Close()
	if sent != again {
		t.Errorf("sent %s, then %s", sent, again)
	}
	if s := d.Status().Rules[0]; s.Attempts != 2 || s.Failures != 1 {
		t.Errorf("status = %+v", s)
	}
}

// A target that answers 101 keeps the connection open and says nothing more. The request ends all the same, and the connection is closed.
func TestTargetSwitchesProtocols(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	closed := make(chan error, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, err = conn.Read(make([]byte, 1))
		closed <- err
	}))
	defer server.Close()
	r := rule()
	r.URL = server.URL
	r = r.WithDefaults(dispatch.Defaults{Lanes: 1, Batch: 1})
	sink, err := dispatch.OpenSink(&dispatch.SinkConfig{}, &r, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	err = sink.Send(t.Context(), []dispatch.Event{{ID: "1", Channel: "chat:1"}})
	if err == nil || !strings.Contains(err.Error(), `answered 101 and switched to the protocol "websocket"`) || target.StageOf(err) != target.Response || !health.NeedsChange(err) {
		t.Errorf("got %v", err)
	}
	if err := <-closed; err != io.EOF {
		t.Errorf("the target's connection ended with %v", err)
	}
}
