package ably

import (
	"encoding/json"
	"slices"
	"unicode/utf8"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/vcdiff"
)

// minDeltaBytes is the size of the headers that every VCDIFF delta has (RFC 3284, sections 4.1 to 4.3).
const minDeltaBytes = 12

// WithDeltas returns d with each message replaced by a VCDIFF delta against the previous one, wherever the delta is shorter than the
// payload. The first message follows the last one of base. If base is nil, it returns d.
func WithDeltas(base, d *frame.Delivery) *frame.Delivery {
	if base == nil {
		return d
	}
	result := d
	previous, index := base, len(base.Messages)-1
	for i := range d.Messages {
		if delta, ok := deltaMessage(&previous.Messages[index], messageID(previous, index), &d.Messages[i]); ok {
			if result == d {
				result = new(*d)
				result.Messages = slices.Clone(d.Messages)
			}
			result.Messages[i] = delta
		}
		previous, index = d, i
	}
	return result
}

func messageID(d *frame.Delivery, i int) string {
	if id := d.Messages[i].ID; id != "" {
		return id
	}
	return frame.MessageID(d.ID, i)
}

func deltaMessage(base *frame.Message, baseID string, m *frame.Message) (delta frame.Message, ok bool) {
	if base.Kind == frame.NoData || len(m.Data) <= minDeltaBytes || !usableAsBase(base) {
		return delta, false
	}
	data := vcdiff.Encode(nil, base.Data, m.Data)
	if len(data) >= len(m.Data) {
		return delta, false
	}
	delta = *m
	if m.Kind == frame.StringData {
		delta.Encoding = addEncoding(delta.Encoding, "utf-8") // applying a delta yields bytes
	}
	delta.Kind, delta.Data = frame.BinaryData, data
	delta.Encoding, delta.Extras = addEncoding(delta.Encoding, "vcdiff"), frame.WithDelta(m.Extras, baseID)
	return delta, true
}

func addEncoding(encoding, step string) string {
	if encoding == "" {
		return step
	}
	return encoding + "/" + step
}

// usableAsBase reports whether every client can decode a message. A client that fails to decode one does not keep its payload.
func usableAsBase(m *frame.Message) bool {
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
