package jobs

import (
	"context"
	"crypto/rand"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
	"innkeeper/raftstore/workers"
	"innkeeper/transport/gateway"
)

// FirstUnread returns the serial of the first question that a new job would receive, or "". Like a job, it begins with an empty fenced
// publish. When that is confirmed, the owner knows that the channel has no job, and all questions that it has accepted are visible.
func (a *API) FirstUnread(ctx context.Context, g workers.Group, c workers.Check) (string, error) {
	channels := a.Gateway.Channels()
	barrier := frame.Publish{Name: c.Channel, ID: rand.Text(), MsgSerial: frame.NoSerial, Fence: c.Token, Receipt: &frame.Receipt{Group: g.ID}}
	if _, err := channels.Publish(ctx, g.App, c.Channel, barrier); err != nil {
		return "", err
	}
	found, err := channels.History(ctx, g.App, c.Channel, frame.History{ReceiptOf: g.ID, After: serial.Point(c.FloorMs - 1).Position()})
	if err != nil {
		return "", err
	}
	var at position
	for _, d := range found.Deliveries {
		at = positionAfter(d.Receipt, d.Serial)
	}
	start, err := gateway.ParseCatchUp(at.notBefore(c.FloorMs).After)
	if err != nil {
		return "", err
	}
	query := frame.History{After: start.Position, Raw: true}
	for {
		page, err := channels.History(ctx, g.App, c.Channel, query)
		if err != nil {
			return "", err
		}
		for _, d := range page.Deliveries {
			if question := firstQuestion(d, start, &g); question != "" {
				return question, nil
			}
			query.After = d.Serial
		}
		if !page.More || len(page.Deliveries) == 0 {
			return "", nil
		}
	}
}

func firstQuestion(d *frame.Delivery, start *gateway.CatchUp, g *workers.Group) string {
	for i := start.Handled(d); i < len(d.Messages); i++ {
		if m := &d.Messages[i]; d.Receipt.Offers(g.ID, m) && slices.Contains(g.Wake, m.Name) {
			return serial.OfMessage(d.Serial, i)
		}
	}
	return ""
}
