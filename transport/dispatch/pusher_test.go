package dispatch

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/pusher/signature"
	"innkeeper/transport/pusher/webhook"
)

// strictPusherReceiver checks requests as validate_webhook of Pusher's Python library does.
type strictPusherReceiver struct {
	t      *testing.T
	bodies map[string]string // by Webhook-Id
	id     string            // of the last request
	timeMs int64             // of the last request
}

func (p *strictPusherReceiver) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	var decoded struct {
		TimeMs int64 `json:"time_ms"`
	}
	if err := json.Unmarshal(body, &decoded); err != nil {
		return nil, err
	}
	p.id, p.timeMs = r.Header.Get("Webhook-Id"), decoded.TimeMs
	if earlier, seen := p.bodies[p.id]; seen && earlier != string(body) {
		p.t.Errorf("%s and %s share a Webhook-Id", earlier, body)
	}
	p.bodies[p.id] = string(body)
	signed := r.Header.Get("X-Pusher-Signature") == signature.Sign("secret", string(body))
	if !signed || time.Since(time.UnixMilli(p.timeMs)).Abs() > 300*time.Second {
		return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func TestPusherRequestTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receiver := &strictPusherReceiver{t: t, bodies: map[string]string{}}
		rule := Rule{ID: "state", App: "demo", URL: "http://backend/", Format: Pusher, Pusher: webhook.Endpoint{Key: "key", Secret: "secret"}}
		rule = rule.WithDefaults(Defaults{Lanes: 1, Batch: 1})
		sink, err := OpenSink(&SinkConfig{Client: &http.Client{Transport: receiver}}, &rule, &AttemptLog{})
		if err != nil {
			t.Fatal(err)
		}
		defer sink.Close()
		send := func(seq int, at time.Time) (id string, timeMs int64) {
			t.Helper()
			e := Event{Seq: uint64(seq), ID: "aa-" + strconv.Itoa(seq), App: "demo", Channel: "public:a", Kind: Vacated, TimeMs: at.UnixMilli()}
			if err := sink.Send(t.Context(), []Event{e}); err != nil {
				t.Fatalf("an event that is %v old is rejected: %v", time.Since(at), err)
			}
			return receiver.id, receiver.timeMs
		}

		began := time.Now()
		firstID, _ := send(1, began)
		time.Sleep(4 * time.Minute)
		if id, timeMs := send(1, began); id != firstID || timeMs != began.UnixMilli() {
			t.Errorf("an early retry has the ID %s and the time %d, want %s and %d", id, timeMs, firstID, began.UnixMilli())
		}
		for _, outage := range []time.Duration{75 * time.Second, time.Second, 24 * time.Hour} {
			time.Sleep(outage)
			_, late := send(1, began)
			following := time.Now().Add(-3 * time.Minute)
			if _, timeMs := send(2, following); timeMs != following.UnixMilli() || timeMs <= late {
				t.Errorf("after a retry with the time %d, the next event has %d, want %d", late, timeMs, following.UnixMilli())
			}
		}
		send(3, time.Now().Add(time.Hour)) // dated by a clock that has been corrected since
	})
}
