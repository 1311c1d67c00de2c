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

	mu      sync.Mutex
	sent    []FakeMessage
	replies map[string]payload // by the serial of their question
}

// NewFakeJob returns a job whose loop yields the messages, and then ends. Call the handler with its field Job.
func NewFakeJob(channel string, messages ...FakeMessage) *FakeJob {
	f := &FakeJob{Job: &Job{Channel: channel, FencingToken: 1, Since: time.Now()}, messages: messages, replies: map[string]payload{}}
	cluster := &messaging{attach: f.attach, detach: func(*reader) {}, write: f.write, turns: f.turns, report: func(error) {}}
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
	for i := next; i < len(f.messages); i++ {
		line := f.line(i)
		r.After = line.Serial
		if selects(r.Names, line.Name) && !r.receive(line) {
			return
		}
	}
	r.receive(streamLine{Type: "live"})
}

func selects(names []string, name string) bool {
	return len(names) == 0 || slices.Contains(names, name)
}

// line returns the message with an index. Serials count from 1.
func (f *FakeJob) line(i int) streamLine {
	m := f.messages[i]
	return streamLine{Type: "message", Serial: strconv.Itoa(i + 1), payload: payload{m.Name, &m.Data, m.Encoding}, ClientID: m.ClientID, TimeMs: time.Now().UnixMilli()}
}

func (f *FakeJob) turns(_ context.Context, r turnsRequest) (turnsResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before, _ := strconv.Atoi(r.Before)
	var turns []turnLines
	for i := range before - 1 {
		turn := turnLines{Question: f.line(i), Status: "unanswered"}
		if reply, ok := f.replies[turn.Question.Serial]; ok {
			turn.Status, turn.Reply = "complete", &streamLine{payload: reply}
		}
		isCancel := r.Cancel != "" && turn.Question.Name == r.Cancel
		if selects(r.Names, turn.Question.Name) && !isCancel {
			turns = append(turns, turn)
		}
	}
	return turnsResponse{Turns: turns[max(0, len(turns)-r.Limit):], More: len(turns) > r.Limit}, nil
}

func (f *FakeJob) write(_ context.Context, w *write) (written, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.Op == "reply" || w.Op == "publish" {
		data, encoding := w.decode()
		f.sent = append(f.sent, FakeMessage{Name: w.Name, Data: string(data), Encoding: encoding})
	}
	position := w.Position
	switch w.Op {
	case "begin":
		position.Draft = "draft"
	case "reply":
		f.replies[position.Question] = w.payload
		position = jobPosition{After: position.Question}
	}
	return written{Position: position}, nil
}
