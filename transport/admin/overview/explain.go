package overview

import (
	"context"
	"encoding/json"
	"fmt"

	"innkeeper/channel/occupancy"
	"innkeeper/transport/admin"
)

// explainedAttachments is how many attachments an explanation lists.
const explainedAttachments = 20

// Explain returns the admin.Explanation of a channel as JSON.
func (s *Service) Explain(ctx context.Context, app, name string, withClients bool) []byte {
	h := s.Holders(ctx, app, name, admin.HoldersQuery{Limit: explainedAttachments})
	e := admin.Explanation{Occupied: h.OccupiedMs != 0, OccupiedMs: h.OccupiedMs, Attached: h.Attached, Incomplete: len(h.Silent) > 0, Vacated: h.Vacated}
	if withClients {
		for _, a := range h.Attachments {
			a.Node, a.Remote = "", ""
			e.Attachments = append(e.Attachments, a)
		}
	}
	text, _ := json.Marshal(e) // plain data
	return text
}

// dueVacated returns nil unless this node owns the channel, and is waiting to vacate it.
func (s *Service) dueVacated(app, name string) *admin.DueVacated {
	w, due := s.c.Host.Wait(app, name)
	if !due {
		return nil
	}
	return &admin.DueVacated{InMs: w.Remaining.Milliseconds(), Reason: string(w.Reason), Clients: w.Clients, Text: describeWait(w)}
}

func describeWait(w occupancy.Wait) string {
	switch w.Reason {
	case occupancy.WaitReconnect:
		clients := "1 client was"
		if w.Clients != 1 {
			clients = fmt.Sprint(w.Clients, " clients were")
		}
		return clients + " disconnected and may return (reconnect_grace or loss_grace)"
	case occupancy.WaitFailover:
		return "a node has failed, and its clients may return (reconnect_grace)"
	case occupancy.WaitRestart:
		return "the cluster has restarted or lost its quorum, and clients may return (restart_grace)"
	}
	return "the last subscriber has left (vacated_delay)"
}
