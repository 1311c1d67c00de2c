package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/client"
)

// savedWithin covers a lost worker's lease and a few failed final runs.
const savedWithin = time.Minute

// attachWithin is how long a user waits for a node before it tries another.
const attachWithin = 2 * time.Second

// editor is a user of the document example. Each edit appends its number to the text.
type editor struct {
	nodes []*proc

	mu           sync.Mutex
	sent         int
	acknowledged map[string][]int // by channel, in order
}

// run opens documents, edits them and leaves. It opens each document twice.
func (e *editor) run(ctx context.Context) {
	for session := 0; ctx.Err() == nil; session++ {
		channel := fmt.Sprint("doc:", session/4*2+session%2)
		user := e.open(ctx, channel)
		if user == nil {
			return
		}
		for range 1 + rand.IntN(32) {
			e.edit(ctx, channel)
			pass(ctx, 250*time.Millisecond)
		}
		e.leave(context.WithoutCancel(ctx), user, channel)
		pass(ctx, time.Second)
	}
}

// open attaches through any node that answers. It returns nil if ctx ends first.
func (e *editor) open(ctx context.Context, channel string) *client.Conn {
	for ; ctx.Err() == nil; pass(ctx, 100*time.Millisecond) {
		attempt, cancel := context.WithTimeout(ctx, attachWithin)
		user, _, err := client.Endpoint{Key: demoKey}.Connect(attempt, e.node())
		if err == nil {
			if err = user.Attach(attempt, channel); err != nil {
				user.Close()
			}
		}
		if cancel(); err == nil {
			return user
		}
	}
	return nil
}

// leave first reconnects, as an SDK does, if the user's node has failed. Edits go through any node, so some may have reached the channel
// after that failure had vacated it, and no job is owed for a vacant channel.
func (e *editor) leave(ctx context.Context, user *client.Conn, channel string) {
	probe, cancel := context.WithTimeout(ctx, attachWithin)
	defer cancel()
	err := user.Attach(probe, "probe") // a new attach succeeds only while the node has its lease
	if user.Close(); err == nil {
		return
	}
	ctx, cancel = context.WithTimeout(ctx, readyMax)
	defer cancel()
	if user = e.open(ctx, channel); user != nil {
		user.Close()
	}
}

func (e *editor) node() string { return e.nodes[rand.IntN(len(e.nodes))].Client }

// edit reports whether an edit was acknowledged.
func (e *editor) edit(ctx context.Context, channel string) bool {
	e.mu.Lock()
	e.sent++
	number := e.sent
	e.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	body := fmt.Sprintf(`{"name":"edit","data":"{\"insert\":\"%d \"}"}`, number)
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+e.node()+"/channels/"+channel+"/messages?key="+demoKey, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	response, err := ask.Do(r)
	if err != nil {
		return false
	}
	if response.Body.Close(); response.StatusCode != http.StatusCreated {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.acknowledged == nil {
		e.acknowledged = map[string][]int{}
	}
	e.acknowledged[channel] = append(e.acknowledged[channel], number)
	return true
}

func (r *workerRun) store() string { return filepath.Join(r.dir, "documents") }

// savedTexts returns the version of each document that has the highest fencing token.
func (r *workerRun) savedTexts() map[string]string {
	texts := map[string]string{}
	files, _ := filepath.Glob(filepath.Join(r.store(), "*", "*[0-9]")) // sorted, and all tokens have the same length
	for _, file := range files {
		var doc struct{ Channel, Text string }
		if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &doc) == nil {
			texts[doc.Channel] = doc.Text
		}
	}
	return texts
}

// judgeDocument returns "" if a text has all acknowledged edits in order, and no edit twice.
func judgeDocument(text string, acknowledged []int) string {
	var found []int
	seen := map[int]bool{}
	for word := range strings.FieldsSeq(text) {
		number, _ := strconv.Atoi(word)
		if seen[number] {
			return fmt.Sprintf("has edit %d twice", number)
		}
		if seen[number] = true; slices.Contains(acknowledged, number) {
			found = append(found, number)
		}
	}
	if !slices.Equal(found, acknowledged) {
		return fmt.Sprintf("has the edits %v instead of %v", found, acknowledged)
	}
	return ""
}

// checkDocuments is called after the last user has left.
func (r *workerRun) checkDocuments(ctx context.Context) {
	var wrong []string
	edits, finalRuns := 0, 0
	poll(ctx, savedWithin, func() bool {
		texts := r.savedTexts()
		wrong, edits = nil, 0
		for channel, acknowledged := range r.editor.acknowledged {
			if why := judgeDocument(texts[channel], acknowledged); why != "" {
				wrong = append(wrong, "the saved "+channel+" "+why)
			}
			edits += len(acknowledged)
		}
		return len(wrong) == 0
	})
	for _, w := range r.workers {
		finalRuns += strings.Count(w.output(), "finished its final run")
	}
	if r.broken = append(r.broken, wrong...); finalRuns == 0 {
		r.violation("no final run has finished, although a worker was killed with an unsaved edit")
	}
	fmt.Printf("  %d of %d documents were saved completely, with %d acknowledged edits and %d final runs\n",
		len(r.editor.acknowledged)-len(wrong), len(r.editor.acknowledged), edits, finalRuns)
}
