package dispatch

import (
	"context"
	"net/url"
	"strings"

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

// SendSample calls send with a sink of its own, so that it does not interfere with deliveries, and records the attempt.
func SendSample(c *SinkConfig, r *Rule, log *AttemptLog, send func(*Sink) error) Attempt {
	var own AttemptLog
	to, err := openSink(c.ForApp(r.App), r, &own, r.Timeout) // an operator waits, and no later event depends on the sample
	if err == nil {
		defer to.Close()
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

// SampleMessage returns the message that tests of message rules and hooks send.
func SampleMessage() frame.Message {
	return frame.Message{Name: "innkeeper-test", ClientID: "innkeeper-test", Kind: frame.StringData, Data: []byte("This is a test message.")}
}
