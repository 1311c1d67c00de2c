package wholenode

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	library "innkeeper/packaging/libraries/go/backend"
)

const rewindSecret = "the secret of the rewind test"

// rewindBackend runs a receiver, a watcher and a worker of the Go library, and checks what they get against G18.
type rewindBackend struct {
	t       *testing.T
	receive http.Handler
	tasks   sync.WaitGroup

	mu          sync.Mutex
	down        bool
	events      map[string]string          // by ID
	markers     map[string]int             // accepted, by rule
	counted     map[string]bool            // the channels with counts since the occupancy rule's last marker
	sets        map[string]map[string]bool // the channels of the receiver, the watcher and the worker
	tokens      map[uint64]string          // the channel of each fencing token
	corrections int                        // reconciled events, and listings of the watcher
}

// startRewindBackend can omit the worker, which raises the feature level.
func startRewindBackend(ctx context.Context, a *nodetest.App) *rewindBackend {
	b := &rewindBackend{
		t: a.T, events: map[string]string{}, markers: map[string]int{}, counted: map[string]bool{}, tokens: map[uint64]string{},
		sets: map[string]map[string]bool{"receiver": {}, "watcher": {}, "worker": {}},
	}
	var urls []string
	for i := range a.Nodes {
		urls = append(urls, a.On(i).URL(""))
	}
	web, silent := &http.Client{Transport: a.HTTP.Transport}, slog.New(slog.DiscardHandler)
	var err error
	b.receive, err = library.Receive(library.ReceiveConfig{Secrets: []string{rewindSecret}, Key: a.Key, URLs: urls, HTTPClient: web, Logger: silent}, b.handle)
	a.Must(err)
	a.Backend.Handle("/rewinds", b)
	b.tasks.Go(func() {
		cfg := library.WatchConfig{Prefix: "room:", Key: a.Key, URLs: urls, HTTPClient: web, Logger: silent, OnSync: b.countCorrection}
		if err := library.Watch(ctx, cfg, func(c library.Change) { b.change("watcher", c.Channel, c.Occupied) }); err != nil {
			b.t.Error(err)
		}
	})
	b.tasks.Go(func() { // its lease outlasts every outage
		cfg := library.WorkConfig{Group: "rooms", Prefix: "room:", Lease: time.Minute, Key: a.Key, URLs: urls, HTTPClient: web, Logger: silent}
		if err := library.Work(ctx, cfg, b.runJob); err != nil && ctx.Err() == nil {
			b.t.Error(err)
		}
	})
	return b
}

func (b *rewindBackend) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *rewindBackend) countCorrection() { b.locked(func() { b.corrections++ }) }

func (b *rewindBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	var batch struct{ Events []library.Event }
	refuse := json.Unmarshal(body, &batch) != nil
	b.locked(func() {
		refuse = refuse || b.down
		for _, e := range batch.Events {
			text := fmt.Sprint(e.Type, " ", e.Channel, " at ", e.TimeMs)
			if earlier, seen := b.events[e.ID]; seen && e.Seq != 0 && earlier != text {
				b.t.Errorf("G18: the ID %s of %s is reused for %s", e.ID, earlier, text)
			}
			b.events[e.ID] = text
		}
	})
	if refuse {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	b.receive.ServeHTTP(w, r)
}

func (b *rewindBackend) handle(_ context.Context, e library.Event) error {
	if e.Reconciled {
		time.Sleep(2 * time.Second) // two steps outlast the webhook's timeout
		b.countCorrection()
	}
	if e.Type == "occupied" || e.Type == "vacated" {
		b.change("receiver", e.Channel, e.Type == "occupied")
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if e.Type == "gap" && e.Channel == "" {
		b.markers[e.Rule]++
	}
	if e.Rule == "occupancy" && e.Type == "gap" {
		clear(b.counted)
	} else if e.Rule == "occupancy" {
		b.counted[e.Channel] = true
	}
	return nil
}

func (b *rewindBackend) runJob(ctx context.Context, job *library.Job) error {
	b.locked(func() {
		assignment := fmt.Sprint(job.Channel, " since ", job.Since)
		if earlier, seen := b.tokens[job.FencingToken]; seen && earlier != assignment {
			b.t.Errorf("G18: the fencing token of %s is reused for %s", earlier, assignment)
		}
		b.tokens[job.FencingToken] = assignment
	})
	b.change("worker", job.Channel, true)
	<-ctx.Done()
	b.change("worker", job.Channel, false)
	return nil
}

func (b *rewindBackend) change(who, channel string, occupied bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sets[who][channel] == occupied {
		b.t.Errorf("G18: the %s gets occupied=%v twice for %s", who, occupied, channel)
	}
	if occupied {
		b.sets[who][channel] = true
	} else {
		delete(b.sets[who], channel)
	}
}

// expect compares all parts of the backend with the sorted list of occupied channels.
func (b *rewindBackend) expect(after string, want []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for who, set := range b.sets {
		if got := slices.Sorted(maps.Keys(set)); !slices.Equal(got, want) {
			b.t.Errorf("G18: the %s has %v after %s, want %v", who, got, after, want)
		}
	}
	for _, channel := range want {
		if !b.counted[channel] {
			b.t.Errorf("G18: the counts of %s are missing after %s", channel, after)
		}
	}
}
