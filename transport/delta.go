package transport

import (
	"encoding/json"
	"unicode/utf8"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/vcdiff"
	"innkeeper/transport/ably/wire"
)

// deltaOf is a delivery with its messages as deltas, each to the one before it, the first to the last one of base. Messages
// whose delta would make the frame no smaller in this format stay whole; nil when they all do.
func deltaOf(base, d *frame.Delivery, f wire.Format) *frame.Delivery {
	out := (*frame.Delivery)(nil)
	before, id := &base.Messages[len(base.Messages)-1], messageID(base, len(base.Messages)-1)
	s := sizer{format: f, one: *d}
	for i := range d.Messages {
		m := &d.Messages[i]
		if delta, ok := s.delta(before, id, m); ok {
			if out == nil {
				c := *d
				c.Messages = append([]frame.Message(nil), d.Messages...)
				out = &c
			}
			out.Messages[i] = delta
		}
		before, id = m, messageID(d, i)
	}
	return out
}

func messageID(d *frame.Delivery, i int) string {
	if id := d.Messages[i].ID; id != "" {
		return id
	}
	return frame.MessageID(d.ID, i)
}

// sizer measures messages by the frames that they would be sent in alone.
type sizer struct {
	format  wire.Format
	one     frame.Delivery
	message [1]frame.Message
	frame   []byte
}

func (s *sizer) size(m *frame.Message) int {
	s.message[0] = *m
	s.one.Messages = s.message[:]
	s.frame = wire.AppendMessage(s.frame[:0], s.format, "", &s.one)
	return len(s.frame)
}

// delta is a message as a delta to the one before it, which has an id; false when that is not possible or no smaller.
func (s *sizer) delta(base *frame.Message, id string, m *frame.Message) (delta frame.Message, ok bool) {
	if id == "" || base.Kind == frame.NoData || m.Kind == frame.NoData || !followed(base) {
		return delta, false
	}
	delta = *m
	delta.Kind, delta.Data = frame.BinaryData, nil
	if m.Kind == frame.StringData {
		delta.Encoding = step(delta.Encoding, "utf-8") // what a delta makes is bytes
	}
	delta.Encoding = step(delta.Encoding, "vcdiff")
	delta.Extras = frame.WithDelta(m.Extras, id)
	whole := s.size(m)
	if s.size(&delta) >= whole { // whatever the delta is: most short messages end here
		return delta, false
	}
	delta.Data = vcdiff.Encode(nil, base.Data, m.Data)
	return delta, s.size(&delta) < whole
}

func step(encoding, next string) string {
	if encoding == "" {
		return next
	}
	return encoding + "/" + next
}

// followed says whether every client can decode a message as far as it knows: only then it has kept what it came with to
// apply a delta to.
func followed(m *frame.Message) bool {
	switch m.Encoding {
	case "":
		return true
	case "utf-8":
		return utf8.Valid(m.Data)
	case "json", "json/utf-8":
		return json.Valid(m.Data)
	}
	return false
}
