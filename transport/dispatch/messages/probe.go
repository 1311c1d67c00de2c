package messages

import (
	"context"
	"crypto/rand"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch"
)

// Probe returns nil if there is no such rule, or if it is disabled.
func (e *Engine) Probe(appID, id string) *dispatch.Probe {
	w := e.runtime.Worker(appID, id)
	var disabled bool
	e.withApp(appID, func(a *app) { disabled = a.enabledRule(id) == nil })
	if w == nil || disabled {
		return nil
	}
	return w.Probe(func(ctx context.Context, to *dispatch.Sink) error {
		items := sample(&w.Rule, to, e.cfg.Clock.Now().UnixMilli())
		if len(items) == 0 {
			return nil
		}
		return to.Deliver(ctx, items, []dispatch.Event{{ID: items[0].ID, Channel: dispatch.TestChannel}})
	})
}

func sample(r *dispatch.Rule, to *dispatch.Sink, nowMs int64) []dispatch.Item {
	id := "test" + rand.Text()
	d := &frame.Delivery{App: r.App, Name: dispatch.TestChannel, Serial: id, ID: id, TimeMs: nowMs}
	switch r.Source {
	case dispatch.SourceChannelOccupancy:
		return []dispatch.Item{to.Occupancy(dispatch.TestChannel, nowMs, false, &frame.Counts{})}
	case dispatch.SourceChannelPresence:
		d.Presence = []frame.Member{{Action: frame.Leave, ID: id, ClientID: "innkeeper-test", ConnID: "test", TimeMs: nowMs}}
	default:
		d.Messages = []frame.Message{dispatch.SampleMessage()}
	}
	return to.Deliveries([]*frame.Delivery{d}, "")
}
