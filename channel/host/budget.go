package host

import (
	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// Budget decides what a host has memory for. Its methods must not block.
type Budget interface {
	// Admit decides whether an app may retain more. bytes is the size of the messages, if there are any. Presence is essential: refusing
	// it would look as if users had left.
	Admit(app string, bytes int, essential bool) frame.Refusal
	// AdmitJobWrite is Admit for a publish with a receipt.
	AdmitJobWrite(app string, p *frame.Publish) frame.Refusal
	// Postponed reports whether a node has no memory for new replicas. Host.ResumeReplication must be called when that ends.
	Postponed(node string) bool
}

// room asks the budget about a request that would retain something. Ephemeral messages and members that leave need no memory.
func (h *Host) room(app string, in *channel.Input) frame.Refusal {
	if h.cfg.Budget == nil {
		return frame.Accepted
	}
	switch in.Kind {
	case channel.InPublish:
		if in.Publish.Receipt != nil {
			return h.cfg.Budget.AdmitJobWrite(app, in.Publish)
		}
		if !in.Publish.Ephemeral && !in.Publish.RemoveHistory {
			return h.cfg.Budget.Admit(app, frame.Size(in.Publish.Messages), false)
		}
	case channel.InHistory:
		if in.History.ByOffset != nil { // it may begin an epoch
			return h.cfg.Budget.Admit(app, 0, true)
		}
	case channel.InPresence:
		for i := range in.Presence.Members {
			if in.Presence.Members[i].Action != frame.Leave {
				return h.cfg.Budget.Admit(app, 0, true)
			}
		}
	}
	return frame.Accepted
}

// ResumeReplication continues the transfers of replicas that the budget has postponed.
func (h *Host) ResumeReplication() {
	parts := h.layout.Load().parts
	for i := range parts {
		parts[i].nudge()
	}
}
