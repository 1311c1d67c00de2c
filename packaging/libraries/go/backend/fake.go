package backend

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"
)

// FakeMessage is a message that a [FakeJob] receives or has sent.
type FakeMessage struct {
	Name     string
	Data     string
	Encoding string // "json", or empty
	ClientID string
}

// FakeJob is a job for the unit tests of a handler. It runs the real loop, with lists in place of a cluster.
type FakeJob struct {
	*Job
	messages []FakeMessage

	mu   sync.Mutex
	sent []FakeMessage
}

// NewFakeJob returns a job whose loop yields the messages, and then ends. Call the handler with its field Job.
func NewFakeJob(channel string, messages ...FakeMessage) *FakeJob {
	f := &FakeJob{Job: &Job{Channel: channel, FencingToken: 1, Since: time.Now()}, messages: messages}
	cluster := &messaging{attach: f.attach, detach: func(*reader) {}, write: f.write, report: func(error) {}}
	f.conversation = newConversation(context.Background(), cluster, assignment{Channel: channel, Receipts: true, FinalRun: true})
	return f
}

// Sent returns what the handler has replied and published. A streamed reply appears once, with its whole text.
func (f *FakeJob) Sent() []FakeMessage {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.sent)
}

func (f *FakeJob) attach(r *reader) {
	next, _ := strconv.Atoi(r.After)
	for i, m := range f.messages[next:] {
		r.After = strconv.Itoa(next + i + 1)
		line := streamLine{Type: "message", Serial: r.After, payload: payload{m.Name, &m.Data, m.Encoding}, ClientID: m.ClientID, TimeMs: time.Now().UnixMilli()}
		if (len(r.Names) == 0 || slices.Contains(r.Names, m.Name)) && !r.receive(line) {
			return
		}
	}
	r.receive(streamLine{Type: "live"})
}

func (f *FakeJob) write(_ context.Context, w *write) (written, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.Op == "reply" || w.Op == "publish" {
		data, encoding := w.decode()
		f.sent = append(f.sent, FakeMessage{Name: w.Name, Data: string(data), Encoding: encoding})
	}
	return written{Position: w.Position}, nil
}
