package chat

import (
	"bytes"
	"encoding/json"

	"innkeeper/channel/frame"
)

// Message is a message of a room as clients read it.
type Message struct {
	Serial    string          `json:"serial"`
	Version   Version         `json:"version"`
	Text      string          `json:"text"`
	ClientID  string          `json:"clientId"`
	Action    string          `json:"action"`
	Metadata  json.RawMessage `json:"metadata"`
	Headers   json.RawMessage `json:"headers"`
	UserClaim string          `json:"userClaim,omitempty"`
	Timestamp int64           `json:"timestamp"` // of its creation, in Unix ms
	Reactions Reactions       `json:"reactions"`
}

// Version says which version of a message this is, and who made it.
type Version struct {
	Serial      string          `json:"serial"`
	Timestamp   int64           `json:"timestamp"`
	ClientID    string          `json:"clientId,omitempty"`
	Description string          `json:"description,omitempty"`
	Metadata    json.RawMessage `json:"metadata,omitempty"`
}

// Reactions are the summaries of a message's reactions.
type Reactions struct {
	Unique   json.RawMessage `json:"unique"`
	Distinct json.RawMessage `json:"distinct"`
	Multiple json.RawMessage `json:"multiple"`
}

// Of says whether a message of a room's channel is one of the room's messages.
func Of(m *frame.Message) bool { return m.Name == MessageName }

var actions = map[frame.Action]string{
	frame.MessageCreate: "message.create", frame.MessageUpdate: "message.update", frame.MessageAppend: "message.update", frame.MessageDelete: "message.delete",
}

// Read is message i of a publish.
func Read(d *frame.Delivery, i int) Message {
	m := &d.Messages[i]
	out := Message{ClientID: m.ClientID, Action: actions[frame.MessageCreate], Timestamp: d.TimeMs}
	out.Serial = frame.MessageSerial(d.Serial, i)
	out.Version = Version{Serial: out.Serial, Timestamp: d.TimeMs}
	out.read(m)
	e := m.Edit
	if e == nil {
		out.Reactions = Summarized(nil)
		return out
	}
	out.Serial, out.Action, out.Reactions = e.Serial, actions[e.Action], Summarized(e.Summary)
	if e.CreatedMs != 0 {
		out.Timestamp = e.CreatedMs
	}
	out.Version = Version{Serial: e.Version, Timestamp: e.VersionMs, ClientID: e.By, Description: e.Description, Metadata: e.Metadata}
	return out
}

// Changed is a message after a change that was published and got a version serial.
func (m Message) Changed(by *frame.Message, version string, atMs int64) Message {
	m.read(by)
	e := by.Edit
	m.Action = actions[e.Action]
	m.Version = Version{Serial: version, Timestamp: atMs, ClientID: e.By, Description: e.Description, Metadata: e.Metadata}
	return m
}

// read takes over what a message of the channel says.
func (m *Message) read(from *frame.Message) {
	var data frame.Object
	if from.Encoding == "json" {
		data = frame.ObjectOf(from.Data)
	}
	extras := frame.ObjectOf(from.Extras)
	m.Text, m.Metadata, m.Headers, m.UserClaim = "", objectOr(data["metadata"]), objectOr(extras["headers"]), ""
	json.Unmarshal(data["text"], &m.Text) // of another type: empty
	json.Unmarshal(extras["userClaim"], &m.UserClaim)
}

// objectOr is a JSON text if it is an object that clients can read, else an empty one.
func objectOr(text json.RawMessage) json.RawMessage {
	if text = bytes.TrimSpace(text); len(text) == 0 || text[0] != '{' || tooDeep(text) {
		return json.RawMessage(`{}`)
	}
	return text
}

// Summarized are the reactions in a summary of annotations, a JSON object; nil is none.
func Summarized(summary []byte) Reactions {
	var of map[string]json.RawMessage
	json.Unmarshal(summary, &of) // this program made it
	return Reactions{Unique: objectOr(of[typeUnique]), Distinct: objectOr(of[typeDistinct]), Multiple: objectOr(of[typeMultiple])}
}
