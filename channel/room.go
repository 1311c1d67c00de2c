package channel

import "innkeeper/channel/frame"

// room says whether there is memory for what a client wants a channel to keep. What is not kept, and members that leave, need
// none.
func (h *Host) room(in *Input) bool {
	if h.cfg.Room == nil {
		return true
	}
	size := 0
	switch in.Kind {
	case InPublish:
		if !in.Publish.Ephemeral {
			size = entryCost + messagesSize(in.Publish.Messages)
		}
	case InHistory:
		if in.History.ByOffset != nil {
			size = entryCost // it may begin an epoch
		}
	case InPresence:
		for i := range in.Presence.Members {
			if m := &in.Presence.Members[i]; m.Action != frame.Leave {
				size += m.Size()
			}
		}
	}
	return size == 0 || h.cfg.Room(size)
}
