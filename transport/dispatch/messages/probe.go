package messages

import (
	"context"
	"crypto/rand"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch"
)

// Probe returns nil if there is no such rule.
func (t *Taps) Probe(app, id string) *dispatch.Probe {
	k := t.ruleWorker(app, id)
	if k == nil {
		return nil
	}
	return &dispatch.Probe{Rule: &k.rule, Attempts: &k.attempts, Test: func(ctx context.Context) dispatch.Attempt {
		return dispatch.SendSample(&t.sinks, &k.rule, &k.attempts, func(to *dispatch.Sink) error {
			items := k.sample()
			if len(items) == 0 {
				return nil
			}
			return to.Deliver(ctx, items, []dispatch.Event{{ID: items[0].ID, Channel: dispatch.TestChannel}})
		})
	}}
}

// Retry ends the backoffs and pauses of a rule on this node. It reports whether the rule exists.
func (t *Taps) Retry(app, id string) bool {
	k := t.ruleWorker(app, id)
	if k == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	k.queue.pardon(time.Now())
	k.nudge()
	return true
}

func (t *Taps) ruleWorker(app, id string) *ruleWorker {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range t.ruleWorkers {
		if k.rule.App == app && k.rule.ID == id {
			return k
		}
	}
	return nil
}

func (k *ruleWorker) sample() []dispatch.Item {
	nowMs, id := k.taps.cfg.Clock.Now().UnixMilli(), "test"+rand.Text()
	d := &frame.Delivery{App: k.rule.App, Name: dispatch.TestChannel, Serial: id, ID: id, TimeMs: nowMs}
	switch k.rule.Source {
	case dispatch.SourceChannelOccupancy:
		return []dispatch.Item{k.sink.Occupancy(dispatch.TestChannel, nowMs, false, &frame.Counts{})}
	case dispatch.SourceChannelPresence:
		d.Presence = []frame.Member{{Action: frame.Leave, ID: id, ClientID: "innkeeper-test", ConnID: "test", TimeMs: nowMs}}
	default:
		d.Messages = []frame.Message{dispatch.SampleMessage()}
	}
	return k.sink.Deliveries([]*frame.Delivery{d}, "")
}
