package hook

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
)

// nativeProtocol is the innkeeper format: one request for all messages of a publish.
type nativeProtocol struct{}

type nativeRequest struct {
	App          string          `json:"app"`
	Rule         string          `json:"rule"`
	Channel      string          `json:"channel"`
	ClientID     string          `json:"client_id,omitempty"`
	ConnectionID string          `json:"connection_id,omitempty"`
	Ephemeral    bool            `json:"ephemeral,omitempty"`
	Messages     []nativeMessage `json:"messages"`
}

type nativeMessage struct {
	Type           string          `json:"type"`
	ID             string          `json:"id,omitempty"`
	Name           string          `json:"name,omitempty"`
	ClientID       string          `json:"client_id,omitempty"`
	Data           any             `json:"data,omitempty"`
	Encoding       string          `json:"encoding,omitempty"`
	Extras         json.RawMessage `json:"extras,omitempty"`
	Serial         string          `json:"serial,omitempty"`
	Description    string          `json:"description,omitempty"`
	Metadata       json.RawMessage `json:"metadata,omitempty"`
	AnnotationType string          `json:"annotation_type,omitempty"`
}

func (nativeProtocol) requests(r *dispatch.Rule, _ string, id *auth.Identity, p *frame.Publish) []request {
	body := nativeRequest{App: r.App, Rule: r.ID, Channel: p.Name, ConnectionID: p.ConnID, Ephemeral: p.Ephemeral}
	if id.ClientID != auth.Wildcard {
		body.ClientID = id.ClientID
	}
	messages := p.Messages
	for i := range messages {
		one := nativeMessageOf(&messages[i])
		if one.ID == "" && p.ID != "" {
			one.ID = frame.MessageID(p.ID, i)
		}
		body.Messages = append(body.Messages, one)
	}
	return []request{{body: marshal(body), decode: func(response []byte) (verdict, error) { return decodeNative(response, messages) }}}
}

func nativeMessageOf(m *frame.Message) nativeMessage {
	out := nativeMessage{Type: messageType(m), ID: m.ID, Name: m.Name, ClientID: m.ClientID, Encoding: m.Encoding, Extras: validJSON(m.Extras)}
	switch {
	case m.Encoding == "json" && json.Valid(m.Data):
		out.Data = json.RawMessage(m.Data)
	case m.Kind == frame.BinaryData:
		out.Data, out.Encoding = base64.StdEncoding.EncodeToString(m.Data), strings.TrimPrefix(m.Encoding+"/base64", "/")
	case m.Kind == frame.StringData:
		out.Data = string(m.Data)
	}
	if e := m.Edit; e != nil {
		out.Serial, out.Description, out.Metadata, out.AnnotationType = e.Serial, e.Description, validJSON(e.Metadata), e.Type
	}
	return out
}

func validJSON(raw []byte) json.RawMessage {
	if !json.Valid(raw) {
		return nil
	}
	return raw
}

func decodeNative(response []byte, original []frame.Message) (verdict, error) {
	v, fields, err := decodeAction(response, "detail")
	if err != nil || v.reject || isNull(fields["messages"]) {
		return v, err
	}
	var changes []object
	if json.Unmarshal(fields["messages"], &changes) != nil || len(changes) != len(original) {
		return v, fmt.Errorf("messages must have one object or null for each message in the request, which has %d", len(original))
	}
	v.messages = slices.Clone(original)
	for i, change := range changes {
		if err := applyChange(&v.messages[i], change); err != nil {
			return verdict{}, fmt.Errorf("messages[%d]: %w", i, err)
		}
	}
	return v, nil
}

// applyChange sets the fields that a replacement has. Other fields are ignored, so that a backend can return the modified request.
func applyChange(m *frame.Message, change object) error {
	if raw, given := change["name"]; given {
		var ok bool
		if m.Name, ok = stringOf(raw); !ok && !isNull(raw) {
			return errors.New("name must be a string")
		}
	}
	if raw, given := change["data"]; given {
		encoding, explicit := stringOf(change["encoding"])
		if !explicit && m.Encoding == "json" {
			encoding = "json"
		}
		if err := setData(m, raw, encoding); err != nil {
			return err
		}
	}
	if extras := objectOf(change["extras"]); extras != nil {
		return setHeaders(m, extras["headers"])
	}
	return nil
}

func setData(m *frame.Message, raw json.RawMessage, encoding string) error {
	text, isText := stringOf(raw)
	switch inner, binary := strings.CutSuffix("/"+encoding, "/base64"); {
	case binary:
		data, err := base64.StdEncoding.DecodeString(text)
		if !isText || err != nil {
			return errors.New("data must be a base64 string, because its encoding ends with base64")
		}
		m.Kind, m.Data, m.Encoding = frame.BinaryData, data, strings.TrimPrefix(inner, "/")
	case isNull(raw) && encoding != "json":
		m.Kind, m.Data, m.Encoding = frame.NoData, nil, ""
	case isText && encoding != "json":
		m.Kind, m.Data, m.Encoding = frame.StringData, []byte(text), encoding
	default:
		m.Kind, m.Data, m.Encoding = frame.StringData, marshal(raw), "json"
	}
	return nil
}
