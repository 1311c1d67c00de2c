// Command worker is a worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies.
package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"
)

type assignment struct {
	Channel      string `json:"channel"`
	FencingToken uint64 `json:"fencing_token"`
	Token        string `json:"token"`
}

type release struct {
	FencingToken uint64 `json:"fencing_token"`
	Outcome      string `json:"outcome,omitempty"`
	Error        string `json:"error,omitempty"`
}

// work runs until ctx ends. Put your own here: this one publishes the time.
func work(ctx context.Context, a assignment) error {
	for {
		message := map[string]string{"name": "time", "data": time.Now().Format(time.TimeOnly)}
		if err := post(ctx, "/channels/"+url.PathEscape(a.Channel)+"/messages", "Bearer "+a.Token, message, new(any)); err != nil && ctx.Err() == nil {
			log.Print(err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

func main() {
	for path := "/worker-groups/clock/workers/" + rand.Text(); ; time.Sleep(200 * time.Millisecond) {
		session(path)
	}
}

// session works until the lease is lost, and returns when all work has stopped.
func session(path string) {
	var (
		running  sync.WaitGroup
		mu       sync.Mutex
		jobs     = map[uint64]context.CancelFunc{} // by fencing token
		releases []release                         // until the cluster has confirmed them
		cursor   uint64
	)
	defer running.Wait()
	lease, endLease := context.WithCancel(context.Background())
	defer endLease()
	timer := time.AfterFunc(time.Minute, endLease)
	defer timer.Stop()
	start := func(a assignment) {
		ctx, cancel := context.WithCancel(lease)
		jobs[a.FencingToken] = cancel
		fmt.Println("started", a.Channel)
		running.Go(func() {
			defer cancel()
			r := release{FencingToken: a.FencingToken}
			if err := work(ctx, a); ctx.Err() == nil && err != nil {
				r.Outcome, r.Error = "failed", err.Error()
			} else if ctx.Err() == nil {
				r.Outcome = "finished"
			}
			mu.Lock()
			defer mu.Unlock()
			delete(jobs, a.FencingToken)
			releases = append(releases, r)
			fmt.Println("stopped", a.Channel)
		})
	}
	authorization := "Basic " + base64.StdEncoding.EncodeToString([]byte(os.Getenv("INNKEEPER_KEY")))
	for lease.Err() == nil {
		var update struct {
			Cursor      uint64
			LeaseMs     int64 `json:"lease_ms"`
			Start, Stop []assignment
		}
		mu.Lock()
		sent, releasing := time.Now(), releases[:min(len(releases), 1000)]
		mu.Unlock()
		if err := post(lease, path, authorization, map[string]any{"prefix": "clock:", "cursor": cursor, "release": releasing, "wait": true}, &update); err != nil {
			if log.Print(err); err == errGone {
				return
			}
			time.Sleep(200 * time.Millisecond)
			continue
		}
		left := time.Duration(update.LeaseMs)*time.Millisecond - time.Since(sent) - time.Second // leaves a second for stopping
		if left <= 0 || !timer.Reset(left) {
			return // the channels may belong to another worker by now
		}
		if cursor == 0 {
			fmt.Println("ready")
		}
		mu.Lock()
		cursor, releases = update.Cursor, releases[len(releasing):]
		for _, a := range update.Start {
			start(a)
		}
		for _, a := range update.Stop {
			if cancel := jobs[a.FencingToken]; cancel != nil {
				cancel()
			} else {
				releases = append(releases, release{FencingToken: a.FencingToken})
			}
		}
		mu.Unlock()
	}
}

var errGone = errors.New("the lease has expired")

func post(ctx context.Context, path, authorization string, body, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	text, _ := json.Marshal(body)
	r, err := http.NewRequestWithContext(ctx, "POST", os.Getenv("INNKEEPER_URL")+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	r.Header = http.Header{"Authorization": {authorization}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch text, err = io.ReadAll(response.Body); {
	case err != nil:
		return err
	case response.StatusCode == http.StatusGone:
		return errGone
	case response.StatusCode/100 != 2:
		return fmt.Errorf("POST %s: %s", path, text)
	}
	return json.Unmarshal(text, answer)
}
