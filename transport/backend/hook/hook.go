package hook

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"innkeeper/actor/std/backoff"
	"innkeeper/actor/std/plural"
	"innkeeper/actor/std/sleep"
	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/errcode"
)

const (
	defaultTimeout = 3 * time.Second
	firstBackoff   = 50 * time.Millisecond
)

// protocol is the format of a hook's requests and verdicts.
type protocol interface {
	// requests returns the requests that decide on a publish. It may return none.
	requests(r *dispatch.Rule, site string, id *auth.Identity, p *frame.Publish) []request
}

// request asks for a verdict on consecutive messages of a publish.
type request struct {
	body  []byte
	first int // index of the first message
	// decode parses the response without modifying the publish.
	decode func(response []byte) (verdict, error)
}

type verdict struct {
	reject   bool
	reason   string
	detail   map[string]string
	messages []frame.Message // replace those of the request; nil if they are unchanged
}

// hook is one active rule.
type hook struct {
	config   *Config
	rule     dispatch.Rule
	protocol protocol
	backend  backend
	slots    chan struct{} // a semaphore for concurrent requests
	monitor  monitor
}

func withDefaults(r dispatch.Rule) dispatch.Rule {
	r.Format, r.Timeout, r.Lanes = cmp.Or(r.Format, dispatch.Innkeeper), cmp.Or(r.Timeout, defaultTimeout), cmp.Or(r.Lanes, dispatch.HookDefaultConcurrency)
	return r
}

// open returns a usable hook even with an error. All of its calls then fail.
func open(c *Config, r dispatch.Rule) (*hook, error) {
	h := &hook{config: c, rule: r, protocol: nativeProtocol{}, slots: make(chan struct{}, r.Lanes)}
	h.monitor.status = dispatch.RuleStatus{App: r.App, Rule: r.ID, Format: r.Format, Target: r.Destination(), Hook: true}
	h.monitor.log = c.Logger.With("app", r.App, "rule", r.ID)
	if r.Format == dispatch.Ably {
		h.protocol = ablyProtocol{}
	}
	var err error
	if h.backend, err = openBackend(c, &h.rule); err != nil {
		err = fmt.Errorf("hook %q of app %q: %w", r.ID, r.App, err)
		h.backend = brokenBackend{err}
	}
	return h, err
}

func (h *hook) matches(channel string) bool {
	if rooms := h.rule.Hook.Rooms; rooms != nil {
		if room, ok := channelname.Room(channel); !ok || !rooms.MatchString(room) {
			return false
		}
	}
	return h.rule.Channels == nil || h.rule.Channels.MatchString(channel)
}

// check returns nil if the publish may proceed, possibly with replaced messages.
func (h *hook) check(ctx context.Context, id *auth.Identity, p *frame.Publish) *errcode.Error {
	for _, q := range h.protocol.requests(&h.rule, h.config.Site(), id, p) {
		v, err := h.decide(ctx, p.Name, &q)
		switch {
		case ctx.Err() != nil: // a publisher must not evade a hook that fails open by disconnecting
			return errcode.From(ctx.Err())
		case err != nil && h.rule.Hook.PublishOnFailure:
		case err != nil:
			refusal := errcode.Errorf(errcode.RejectedByRule, "the message could not be checked by the before-publish rule %q; try again later", h.rule.ID)
			refusal.Detail = map[string]string{"cause": errcode.CauseHookUnavailable}
			return refusal
		case v.reject:
			refusal := errcode.Errorf(errcode.RejectedByRule, "the message was rejected by a before-publish rule")
			if refusal.Detail = v.detail; v.reason != "" {
				refusal.Message += ": " + v.reason
			}
			return refusal
		case v.messages != nil:
			p.Messages = slices.Clone(p.Messages) // a batch publish shares the slice between channels
			copy(p.Messages[q.first:], v.messages)
		}
	}
	return nil
}

// decide calls the backend until it returns a verdict, the retries are used up or the timeout expires.
func (h *hook) decide(publisher context.Context, channel string, q *request) (verdict, error) {
	ctx, cancel := context.WithTimeoutCause(publisher, h.rule.Timeout, fmt.Errorf("no answer within %v", h.rule.Timeout))
	defer cancel()
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-ctx.Done():
		err := fmt.Errorf("%s in flight did not finish in time; raise target.lanes or speed up the backend", plural.Count(h.rule.Lanes, "request"))
		if publisher.Err() == nil {
			h.monitor.record(dispatch.NewAttempt(h.config.Clock.Now(), 0, dispatch.Response{}, err), err)
		}
		return verdict{}, err
	}
	record := newRecord(q)
	for retries := 0; ; retries++ {
		v, attempt, err := h.attempt(ctx, channel, q, record)
		if publisher.Err() == nil {
			h.monitor.record(attempt, err)
		}
		if err == nil || retries >= h.rule.Hook.Retries || !h.retryable(attempt.Status) || !wait(ctx, max(backoff.After(retries+1, firstBackoff, dispatch.HookMaxTimeout), dispatch.RetryAfter(err))) {
			return v, err
		}
	}
}

// newRecord gives a request the ID that all of its attempts share.
func newRecord(q *request) *target.Record {
	return &target.Record{ID: "msg_" + rand.Text(), Body: q.body}
}

func (h *hook) attempt(ctx context.Context, channel string, q *request, record *target.Record) (v verdict, a dispatch.Attempt, err error) {
	start, began := h.config.Clock.Now(), time.Now()
	response, err := h.backend.Call(ctx, record)
	if err == nil {
		if v, err = q.decode(response.Body); err != nil {
			err = dispatch.InvalidResponse(fmt.Errorf("invalid verdict: %w", err))
		}
	}
	response.Body = h.rule.Redact(response.Body)
	a = dispatch.NewAttempt(start, time.Since(began), response, err)
	a.Events, a.EventID, a.Channel = 1, record.ID, channel
	a.SetRequest(&h.rule, record.Body)
	a.Report(h.config.Console, &h.rule)
	return v, a, err
}

// retryable reports whether another attempt may succeed. status begins with the HTTP status, or is empty without a response.
func (h *hook) retryable(status string) bool {
	code, err := strconv.Atoi(status[:min(len(status), 3)])
	return err != nil || code >= http.StatusInternalServerError || code == http.StatusTooManyRequests && h.rule.Hook.RetryRateLimited
}

// wait sleeps for d. It returns false immediately if ctx would end before that.
func wait(ctx context.Context, d time.Duration) bool {
	if deadline, _ := ctx.Deadline(); time.Until(deadline) <= d {
		return false
	}
	return sleep.For(ctx, d)
}

// test asks for a verdict on a sample message, which is not published.
func (h *hook) test(ctx context.Context) dispatch.Attempt {
	p := &frame.Publish{App: h.rule.App, Name: dispatch.TestChannel, Messages: []frame.Message{dispatch.SampleMessage()}}
	q := &h.protocol.requests(&h.rule, h.config.Site(), &auth.Identity{App: p.App, ClientID: p.Messages[0].ClientID}, p)[0]
	_, a, _ := h.attempt(ctx, p.Name, q, newRecord(q))
	a.Test = true
	h.monitor.attempts.Add(a)
	return a
}
