package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/telemetry/console"
)

const (
	// AttemptsKept is how many successful attempts, and how many failed ones, a node keeps for each rule.
	AttemptsKept = 25
	// responseShown is how many bytes of a response an attempt keeps.
	responseShown = 512
	// requestShown is the same for a request.
	requestShown = 1024
)

// Attempt describes one request to a target. It contains no secrets.
type Attempt struct {
	Time      time.Time `json:"time"`
	Node      string    `json:"node,omitempty"`
	Test      bool      `json:"test,omitempty"` // it sent a sample event
	Accepted  bool      `json:"accepted"`
	Status    string    `json:"status,omitempty"` // the HTTP status or the target's error code; empty without a response
	LatencyMs float64   `json:"latency_ms"`
	Events    int       `json:"events"`
	EventID   string    `json:"event_id,omitempty"` // of the first event
	Channel   string    `json:"channel,omitempty"`  // of the first event
	Request   string    `json:"request,omitempty"`  // the beginning of the request body, or of the first record
	Response  string    `json:"response,omitempty"` // the beginning of the response body
	Error     string    `json:"error,omitempty"`
	Warning   string    `json:"warning,omitempty"` // why an accepted request may not have reached a handler
}

// NewAttempt describes a finished request. The response must already be redacted.
func NewAttempt(start time.Time, took time.Duration, response Response, err error) Attempt {
	a := Attempt{Time: start, Accepted: err == nil, Status: response.Status, LatencyMs: float64(took.Microseconds()) / 1000}
	a.Response = strings.ToValidUTF8(string(response.Body[:min(len(response.Body), responseShown)]), "\uFFFD")
	if err != nil {
		a.Error = err.Error()
	} else if isWebPage(response.Body) {
		a.Warning = WebPageWarning
	}
	if e, ok := errors.AsType[*target.Error](err); ok && a.Status == "" {
		a.Status = e.Code
	}
	return a
}

// SetRequest keeps the beginning of a request body, without the rule's credentials.
func (a *Attempt) SetRequest(r *Rule, body []byte) {
	shown := r.Redact(body[:min(len(body), 2*requestShown)]) // a credential may cross the limit
	text := strings.ToValidUTF8(string(shown[:min(len(shown), requestShown)]), "")
	switch {
	case min(len(shown), requestShown)-len(text) >= utf8.UTFMax, strings.ContainsRune(text, 0):
		a.Request = fmt.Sprintf("%d bytes of binary data", len(body))
	case len(shown) > requestShown || len(body) > 2*requestShown:
		a.Request = text + "…"
	default:
		a.Request = text
	}
}

// Report shows the attempt in the debug console of the rule's app.
func (a *Attempt) Report(hub *console.Hub, r *Rule) {
	if !hub.Watched(r.App) {
		return
	}
	e := console.Entry{
		Type: console.Rule, Channel: a.Channel, Payload: []byte(a.Request), Failed: !a.Accepted, Cause: a.Error,
		Summary: fmt.Sprintf("%s: %s in %.0f ms", r.ID, cmp.Or(a.Status, "request"), a.LatencyMs),
	}
	if a.Events > 1 {
		e.Summary += fmt.Sprintf(", %d events", a.Events)
	}
	if e.Failed {
		e.Remedy = "check the rule's target; innkeeper rules attempts shows its responses"
	}
	hub.Record(r.App, e)
}

// AttemptLog keeps the latest attempts of a rule. Failures are kept separately, so that successful requests do not displace them.
// It is safe for concurrent use, and a nil log discards everything.
type AttemptLog struct {
	mu               sync.Mutex
	accepted, failed []Attempt
	erasedUntil      time.Time
	webPageAt        time.Time // see WebPage
}

// Add records an attempt.
func (l *AttemptLog) Add(a Attempt) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a.eraseUntil(l.erasedUntil)
	list := &l.failed
	if a.Accepted {
		list = &l.accepted
		l.noteWebPage(&a)
	}
	*list = append((*list)[max(len(*list)+1-AttemptsKept, 0):], a)
}

// Erase removes whatever may quote a message from the attempts that start before a time, including those that are still in flight.
func (l *AttemptLog) Erase(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.erasedUntil = until
	for _, list := range [][]Attempt{l.accepted, l.failed} {
		for i := range list {
			list[i].eraseUntil(until)
		}
	}
}

func (a *Attempt) eraseUntil(until time.Time) {
	for _, text := range []*string{&a.Request, &a.Response, &a.Error} {
		if *text != "" && !a.Test && a.Time.Before(until) {
			*text = "erased because messages were deleted"
		}
	}
}

// List returns the attempts, newest first.
func (l *AttemptLog) List() []Attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return SortAttempts(slices.Concat(l.accepted, l.failed))
}

// SortAttempts sorts attempts in place, newest first.
func SortAttempts(list []Attempt) []Attempt {
	slices.SortStableFunc(list, func(a, b Attempt) int { return b.Time.Compare(a.Time) })
	return list
}

// Response is what a target answered.
type Response = target.Reply
