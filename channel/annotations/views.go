package annotations

import "innkeeper/channel/frame"

// NeedsClient says whether annotations of a type count clients, and so need to know theirs.
func NeedsClient(typ string) bool {
	switch Method(typ) {
	case FlagV1, DistinctV1, UniqueV1:
		return true
	}
	return false
}

// Summaries is what subscribers hear of annotations: for each message they are about, that message with what all of its
// annotations come to now. It has no messages when nothing is known of them any more.
func Summaries(d *frame.Delivery) *frame.Delivery {
	out := *d
	out.ConnID, out.Messages = "", nil
	for i := range d.Messages {
		e := d.Messages[i].Edit
		if e == nil || e.Summary == nil || Method(e.Type) == "" { // nothing changed in the last case
			continue
		}
		var m frame.Message
		if e.Whole != nil {
			m = *e.Whole
		}
		m.ID = frame.MessageID(d.ID, i)
		m.Edit = &frame.Edit{Action: frame.MessageSummary, Serial: e.Serial, CreatedMs: e.CreatedMs, Summary: e.Summary}
		again := false
		for j := range out.Messages {
			if out.Messages[j].Edit.Serial == e.Serial {
				out.Messages[j], again = m, true
			}
		}
		if !again {
			out.Messages = append(out.Messages, m)
		}
	}
	return &out
}
