package wire

import (
	"bytes"
	"encoding/json"

	"innkeeper/channel/frame"
	"innkeeper/transport/pusher/names"
)

// UnnamedEvent is the event under which Pusher clients receive messages without a name, such as Centrifugo's publications.
const UnnamedEvent = "message"

const jsonEncoding = "json"

// NewMessage converts an event to a message; data may be nil. Objects and arrays are marked as JSON, so that clients of other
// protocols receive them decoded, as pusher-js does.
func NewMessage(event string, data []byte) frame.Message {
	m := frame.Message{Name: event, Data: data}
	if data != nil {
		m.Kind = frame.StringData
	}
	if start := bytes.TrimLeft(data, " \t\r\n"); len(start) > 0 && (start[0] == '{' || start[0] == '[') && json.Valid(data) {
		m.Encoding = jsonEncoding
	}
	return m
}

// EventOf converts a message to an event. It reports false for what Pusher cannot express: binary data, changes of earlier messages,
// and names that clients would take for messages of the protocol. receipt is that of the delivery, and may be nil.
func EventOf(m *frame.Message, receipt *frame.Receipt) (event string, data []byte, ok bool) {
	if !receipt.Standalone(m) || m.Kind == frame.BinaryData || names.IsReservedEvent(m.Name) {
		return "", nil, false
	}
	event, data = m.Name, m.Data
	if event == "" {
		event = UnnamedEvent
	}
	if m.Kind == frame.NoData {
		data = []byte("{}") // the Java client throws on an event without data
	}
	return event, data, true
}

// Member returns the presence member that stands for the user.
func (u *User) Member() frame.Member {
	m := frame.Member{Action: frame.Enter, ClientID: u.ID, Extras: Types{NumericUser: u.NumericID}.Extras()}
	if len(u.Info) > 0 && string(u.Info) != "null" {
		m.Kind, m.Encoding, m.Data = frame.StringData, jsonEncoding, u.Info
	}
	return m
}

// AppendUserInfo appends a member's data as a JSON value. Clients of other protocols may declare invalid text as JSON.
func AppendUserInfo(dst []byte, m *frame.Member) []byte {
	switch {
	case m.Kind != frame.StringData:
		return append(dst, "null"...)
	case m.Encoding == jsonEncoding && json.Valid(m.Data):
		return append(dst, m.Data...)
	}
	return AppendString(dst, m.Data)
}
