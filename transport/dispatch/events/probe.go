package events

import (
	"context"
	"crypto/rand"
	"strings"

	"innkeeper/transport/dispatch"
)

// Probe returns nil if the dispatcher has no such rule.
func (d *Dispatcher) Probe(app, id string) *dispatch.Probe {
	s := d.sender(app, id)
	if s == nil || s.rule.Deliver != nil {
		return nil
	}
	return &dispatch.Probe{Rule: &s.rule, Attempts: &s.attempts, Test: func(ctx context.Context) dispatch.Attempt {
		return dispatch.SendSample(s.config.sink(), &s.rule, &s.attempts, func(to *dispatch.Sink) error { return to.Send(ctx, []dispatch.Event{s.sample()}) })
	}}
}

// sample returns an event that is harmless to a receiver: it ends something that never began, and its seq of 0 looks like a duplicate.
// Its ID has the cluster's series, because another series makes receivers resynchronize.
func (s *sender) sample() dispatch.Event {
	series, _, _ := strings.Cut(s.config.Log.Gap(1, 1).ID, "-gap-")
	e := dispatch.Event{
		ID: series + "-test" + rand.Text(), App: s.rule.App, Channel: dispatch.TestChannel, Kind: dispatch.KindsOf(s.rule.Source)[1], TimeMs: s.config.Clock.Now().UnixMilli(),
	}
	switch s.rule.Source {
	case dispatch.SourceLimits:
		e.Kind, e.Channel, e.Limit = dispatch.LimitNear, "", `{"name":"innkeeper-test"}`
	case dispatch.SourceChannelMembers:
		e.User = "innkeeper-test"
	}
	return e
}
