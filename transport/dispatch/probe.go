package dispatch

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"time"

	"innkeeper/channel/frame"
)

// TestChannel is the channel of sample events.
const TestChannel = "public:innkeeper-test"

// Probe gives operators access to a rule that this node serves.
type Probe struct {
	Rule     *Rule // read-only
	Attempts *AttemptLog
	// Test sends a sample event from this node, whether or not it delivers the rule's events.
	Test func(context.Context) Attempt
}

// Unsigned reports whether the rule sends HTTP requests without a signature.
func (r *Rule) Unsigned() bool {
	u, err := url.Parse(r.URL)
	return err == nil && r.Kind == nil && strings.HasPrefix(u.Scheme, "http") && len(r.Secrets) == 0 && r.Ably.KeyName == "" && r.Format != Pusher
}

// Probe returns nil if the dispatcher has no such rule.
func (d *Dispatcher) Probe(app, id string) *Probe {
	s := d.sender(app, id)
	if s == nil || s.rule.Deliver != nil {
		return nil
	}
	return &Probe{Rule: &s.rule, Attempts: &s.attempts, Test: func(ctx context.Context) Attempt {
		return test(s.config, &s.rule, &s.attempts, func(to *sink) error { return to.send(ctx, []Event{s.sample()}) })
	}}
}

// Probe returns nil if there is no such rule.
func (t *Taps) Probe(app, id string) *Probe {
	k := t.tapper(app, id)
	if k == nil {
		return nil
	}
	return &Probe{Rule: &k.rule, Attempts: &k.attempts, Test: func(ctx context.Context) Attempt {
		return test(k.sink.config, &k.rule, &k.attempts, func(to *sink) error {
			items := k.sample()
			if len(items) == 0 {
				return nil
			}
			return to.deliver(ctx, items, []Event{{ID: items[0].ID, Channel: TestChannel}})
		})
	}}
}

// Retry ends the backoffs and pauses of a rule on this node. It reports whether the rule exists.
func (t *Taps) Retry(app, id string) bool {
	k := t.tapper(app, id)
	if k == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	k.queue.pardon(time.Now())
	k.nudge()
	return true
}

func (t *Taps) tapper(app, id string) *tapper {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.tappers {
		if k.rule.App == app && k.rule.ID == id {
			return k
		}
	}
	return nil
}

// test calls send with a sink of its own, so that it does not interfere with deliveries, and records the attempt.
func test(c *Config, r *Rule, log *AttemptLog, send func(*sink) error) Attempt {
	var own AttemptLog
	to, err := openSink(c, r, &own)
	if err == nil {
		defer to.close()
		err = send(to)
	}
	a := NewAttempt(c.Clock.Now(), 0, Response{}, err)
	if made := own.List(); len(made) > 0 {
		a = made[0]
	} else if err == nil {
		a.Accepted, a.Error = false, "the rule's format has no sample event for this source"
	}
	a.Test = true
	log.Add(a)
	return a
}

// sample returns an event that is harmless to a receiver: it ends something that never began, and its seq of 0 looks like a duplicate.
// Its ID has the cluster's series, because another series makes receivers resynchronize.
func (s *sender) sample() Event {
	series, _, _ := strings.Cut(s.config.Log.Gap(1, 1).ID, "-gap-")
	e := Event{
		ID: series + "-test" + rand.Text(), App: s.rule.App, Channel: TestChannel, Kind: kindsOf[s.rule.Source][1], TimeMs: s.config.Clock.Now().UnixMilli(),
	}
	switch s.rule.Source {
	case SourceLimits:
		e.Kind, e.Channel, e.Limit = LimitNear, "", `{"name":"innkeeper-test"}`
	case SourceChannelMembers:
		e.User = "innkeeper-test"
	}
	return e
}

func (k *tapper) sample() []Item {
	nowMs, id := k.taps.cfg.Clock.Now().UnixMilli(), "test"+rand.Text()
	d := &frame.Delivery{App: k.rule.App, Name: TestChannel, Serial: id, ID: id, TimeMs: nowMs}
	switch k.rule.Source {
	case SourceChannelOccupancy:
		return []Item{k.sink.codec.occupancy(&k.rule, TestChannel, nowMs, false, &frame.Counts{})}
	case SourceChannelPresence:
		d.Presence = []frame.Member{{Action: frame.Leave, ID: id, ClientID: "innkeeper-test", ConnID: "test", TimeMs: nowMs}}
	default:
		d.Messages = []frame.Message{SampleMessage()}
	}
	return k.sink.codec.deliveries(&k.rule, k.sink.site(), []*frame.Delivery{d}, "")
}

// SampleMessage returns the message that tests of message rules and hooks send.
func SampleMessage() frame.Message {
	return frame.Message{Name: "innkeeper-test", ClientID: "innkeeper-test", Kind: frame.StringData, Data: []byte("This is a test message.")}
}
