package events

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"innkeeper/transport/dispatch"
)

// TestAblyRules sends lifecycle events to a backend: batched and signed, and one by one; what fails is sent again.
func TestAblyRules(t *testing.T) {
	type request struct {
		path, key, contentType string
		body                   []byte
	}
	var mu sync.Mutex
	var got []request
	failed := map[string]bool{}
	arrived := make(chan struct{}, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		if !failed[r.URL.Path] {
			failed[r.URL.Path] = true
			http.Error(w, "later", http.StatusInternalServerError)
			return
		}
		got = append(got, request{r.URL.Path, r.Header.Get("X-Ably-Key"), r.Header.Get("Content-Type"), body})
		arrived <- struct{}{}
	}))
	defer server.Close()
	log := newFakeLog()
	rules := []dispatch.Rule{
		{ID: "batched", App: "demo", Source: dispatch.SourceChannelLifecycle, Format: dispatch.Ably, URL: server.URL + "/batched", Ably: dispatch.AblyForm{KeyName: "demo.root", KeySecret: "s"}, Linger: 20 * time.Millisecond, Lanes: 1},
		{ID: "single", App: "demo", Source: dispatch.SourceChannelLifecycle, Format: dispatch.Ably, URL: server.URL + "/single", Ably: dispatch.AblyForm{Single: true}, Lanes: 1},
	}
	d, err := New(Config{Log: log, Rules: rules})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for i, e := range lives {
		e.Seq = uint64(i + 1)
		log.events = append(log.events, e)
	}
	d.Lead(true)
	for range 4 {
		select {
		case <-arrived:
		case <-time.After(time.Minute):
			t.Fatal("not all arrived")
		}
	}
	mu.Lock()
	defer mu.Unlock()
	singles := 0
	for _, r := range got {
		if r.contentType != "application/json" {
			t.Errorf("content type %q", r.contentType)
		}
		switch r.path {
		case "/batched":
			var b struct{ Items []struct{ Name string } }
			if err := json.Unmarshal(r.body, &b); err != nil || len(b.Items) != 3 || b.Items[2].Name != "channel.closed" || r.key != "demo.root" {
				t.Errorf("batched: %s (%v)", r.body, err)
			}
		case "/single":
			var e struct{ RuleID, Source, Channel string }
			if err := json.Unmarshal(r.body, &e); err != nil || e.RuleID != "single" || e.Source != "channel.lifecycle" {
				t.Errorf("single: %s (%v)", r.body, err)
			}
			singles++
		}
	}
	if singles != 3 {
		t.Errorf("%d single requests", singles)
	}
}

var lives = []dispatch.Event{
	{Seq: 7, ID: "7f3a91c2-7", App: "demo", Channel: "chat:a", Kind: dispatch.Opened, TimeMs: 1697206286533},
	{Seq: 9, ID: "7f3a91c2-9", App: "demo", Channel: "chät", Kind: dispatch.Opened, TimeMs: 1697206286600},
	{Seq: 12, ID: "7f3a91c2-12", App: "demo", Channel: "chat:a", Kind: dispatch.Closed, TimeMs: 1697206346533, Ends: 7},
}
