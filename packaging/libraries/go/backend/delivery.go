package backend

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

var (
	fakeTimeline = rand.Text()[:8]
	fakeSeq      atomic.Uint64
)

// FakeDelivery describes a webhook request for the tests of a receiver.
type FakeDelivery struct {
	// Secret is one of the receiver's secrets.
	Secret string
	// App is "test" by default.
	App string
	// Rule is new for each request by default, so that a receiver never skips its events because of another test.
	Rule string
	// Events have the fields of the innkeeper format. They get an id, seq, app and time_ms unless they have them.
	Events []map[string]any
}

// Request returns the signed request. Send it with a client, or pass it to a handler.
func (d FakeDelivery) Request(url string) (*http.Request, error) {
	keys, err := parseSecrets([]string{d.Secret})
	if err != nil {
		return nil, err
	}
	app, events := cmp.Or(d.App, "test"), []map[string]any{}
	for _, given := range d.Events {
		seq := fakeSeq.Add(1)
		event := map[string]any{"seq": seq, "app": app, "time_ms": time.Now().UnixMilli()}
		maps.Copy(event, given)
		if event["id"] == nil {
			event["id"] = fmt.Sprintf("%s-%v", fakeTimeline, event["seq"])
		}
		events = append(events, event)
	}
	body, err := json.Marshal(map[string]any{"app": app, "rule": cmp.Or(d.Rule, "test-"+rand.Text()), "events": events})
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Webhook-Id", rand.Text())
	r.Header.Set("Webhook-Timestamp", strconv.FormatInt(time.Now().Unix(), 10))
	r.Header.Set("Webhook-Signature", string(signatureOf(keys[0], r.Header, body)))
	return r, nil
}
