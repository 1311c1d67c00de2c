// Command webhook starts a worker when a channel is occupied, and stops it when the channel is vacated.
package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// work is what runs while somebody is there, until ctx ends. Put your own here: this one publishes the time.
func work(ctx context.Context, channel string) {
	ticks := time.NewTicker(time.Second)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticks.C:
			body, _ := json.Marshal(map[string]string{"name": "time", "data": now.Format(time.TimeOnly)})
			if err := call("POST", "/channels/"+url.PathEscape(channel)+"/messages", body, nil); err != nil {
				log.Print(err)
			}
		}
	}
}

// workers are those that run, and how far events were applied.
type workers struct {
	mu      sync.Mutex
	stop    map[string]context.CancelFunc // by channel
	last    uint64                        // seq of the last event that was applied
	cluster string                        // where it came from: another cluster numbers its events anew
}

func (w *workers) started(channel string) {
	if w.stop[channel] != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.stop[channel] = cancel
	go work(ctx, channel)
	fmt.Println("started", channel)
}

func (w *workers) stopped(channel string) {
	if cancel := w.stop[channel]; cancel != nil {
		cancel()
		delete(w.stop, channel)
		fmt.Println("stopped", channel)
	}
}

// sync starts and stops workers as channels are occupied now: at the start, and when events were missed.
func (w *workers) sync() error {
	occupied := map[string]bool{}
	for cursor := ""; ; {
		var page struct {
			AsOf     uint64 `json:"as_of"`
			Channels []struct{ Channel string }
			Next     string
		}
		if err := call("GET", "/occupied?prefix=clock:&cursor="+url.QueryEscape(cursor), nil, &page); err != nil {
			return err
		}
		for _, item := range page.Channels {
			occupied[item.Channel] = true
		}
		if cursor = page.Next; cursor == "" {
			w.last = page.AsOf
			break
		}
	}
	for channel := range w.stop {
		if !occupied[channel] {
			w.stopped(channel)
		}
	}
	for channel := range occupied {
		w.started(channel)
	}
	return nil
}

var client = http.Client{Timeout: 10 * time.Second} // requests wait while sync does

// call asks Innkeeper, and reads the answer into result unless that is nil.
func call(method, path string, body []byte, result any) error {
	r, err := http.NewRequest(method, os.Getenv("BROKER_URL")+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	name, secret, _ := strings.Cut(os.Getenv("BROKER_KEY"), ":")
	r.SetBasicAuth(name, secret)
	r.Header.Set("Content-Type", "application/json")
	answer, err := client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 300 {
		text, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("%s %s: %s", method, path, text)
	}
	if result == nil {
		return nil
	}
	return json.NewDecoder(answer.Body).Decode(result)
}

// verified checks a signature as Standard Webhooks defines it. Old requests are refused, so that nobody can replay them.
func verified(h http.Header, body []byte) bool {
	sent, err := strconv.ParseInt(h.Get("Webhook-Timestamp"), 10, 64)
	if err != nil || time.Since(time.Unix(sent, 0)).Abs() > 5*time.Minute {
		return false
	}
	key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(os.Getenv("WEBHOOK_SECRET"), "whsec_"))
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%d.%s", h.Get("Webhook-Id"), sent, body)
	expected := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	for _, given := range strings.Fields(h.Get("Webhook-Signature")) {
		if hmac.Equal([]byte(given), []byte(expected)) {
			return true
		}
	}
	return false
}

func (w *workers) ServeHTTP(answer http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || !verified(r.Header, body) {
		answer.WriteHeader(http.StatusUnauthorized)
		return
	}
	var batch struct {
		Events []struct {
			Seq               uint64
			ID, Type, Channel string
		}
	}
	if err := json.Unmarshal(body, &batch); err != nil {
		http.Error(answer, err.Error(), http.StatusBadRequest)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, event := range batch.Events {
		from := event.ID[:max(0, strings.LastIndex(event.ID, "-"))]
		if event.Type == "gap" || from != w.cluster {
			if err := w.sync(); err != nil {
				http.Error(answer, err.Error(), http.StatusServiceUnavailable) // the events come again
				return
			}
		}
		if event.Type == "gap" {
			continue
		}
		w.cluster = from
		if event.Seq <= w.last {
			continue // sent again
		}
		switch event.Type {
		case "occupied":
			w.started(event.Channel)
		case "vacated":
			w.stopped(event.Channel)
		}
		w.last = event.Seq
	}
	answer.WriteHeader(http.StatusNoContent)
}

func main() {
	w := &workers{stop: map[string]context.CancelFunc{}}
	if err := w.sync(); err != nil {
		log.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	log.Fatal(http.Serve(l, w))
}
