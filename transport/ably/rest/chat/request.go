package chat

import (
	"bytes"
	"encoding/json"
	"net/url"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/internal/jsonscan"
)

// maxFields bounds the objects that are decoded into maps. A message of the default size cannot have as many headers.
const maxFields = 1 << 14

// MessageName is the name that the messages of a room have on its channel.
const MessageName = "chat.message"

// depthMax is how many levels of objects and arrays metadata may have. Replies add some, and clients read at most
// wire.MaxDepth.
const depthMax = 32

// fields are those of a JSON object.
type fields map[string]json.RawMessage

func read(body []byte) (fields, *errcode.Error) {
	var f fields
	if len(body) == 0 {
		return f, nil
	}
	if json.Valid(body) && jsonscan.Len(body) > maxFields {
		return nil, errcode.Errorf(errcode.BadBody, "an object has more than %d fields", maxFields)
	}
	if json.Unmarshal(body, &f) != nil {
		return nil, errcode.Errorf(errcode.BadBody, "the body must be an object")
	}
	return f, nil
}

// text is a field that has to be a string; given is false when it is missing.
func (f fields) text(name string) (s string, given bool, err *errcode.Error) {
	raw := f[name]
	if isNull(raw) {
		return "", false, nil
	}
	if json.Unmarshal(raw, &s) != nil {
		return "", false, errcode.Errorf(errcode.BadBody, "%s must be a string, got %.40s", name, raw)
	}
	return s, true, nil
}

// object is a field that has to be an object, nil when it is missing.
func (f fields) object(name string) (json.RawMessage, *errcode.Error) {
	raw := f[name]
	switch {
	case isNull(raw):
		return nil, nil
	case raw[0] != '{':
		return nil, errcode.Errorf(errcode.BadBody, "%s must be an object, got %.40s", name, raw)
	case tooDeep(raw):
		return nil, errcode.Errorf(errcode.BadBody, "%s is nested deeper than %d levels", name, depthMax)
	}
	return raw, nil
}

func isNull(raw json.RawMessage) bool { return len(raw) == 0 || string(raw) == "null" }

// tooDeep says whether a valid JSON text has more levels than depthMax.
func tooDeep(text []byte) bool {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quoted:
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{', c == '[':
			if depth++; depth > depthMax {
				return true
			}
		case c == '}', c == ']':
			depth--
		}
	}
	return false
}

// Send reads the body of a request that sends a message: {text, metadata?, headers?, clientId?}.
func Send(body []byte) (wire.Message, *errcode.Error) {
	f, err := read(body)
	if err != nil {
		return wire.Message{}, err
	}
	m, err := f.content()
	if err == nil {
		m.ClientID, _, err = f.text("clientId")
	}
	return m, err
}

// Update reads the body of a request that replaces a message: {message: {text, metadata?, headers?}, description?, metadata?,
// clientId?}.
func Update(body []byte, serial string) (wire.Message, *errcode.Error) {
	f, err := read(body)
	if err != nil {
		return wire.Message{}, err
	}
	message, err := f.object("message")
	if err != nil {
		return wire.Message{}, err
	}
	of, err := read(message)
	if err != nil {
		return wire.Message{}, err
	}
	m, err := of.content()
	if err != nil {
		return m, err
	}
	m.Action, m.Serial = wire.MessageUpdate, serial
	return m, f.operation(&m)
}

// Delete reads the body of a request that deletes a message: {description?, metadata?, clientId?}. What the message said is
// taken out.
func Delete(body []byte, serial string) (wire.Message, *errcode.Error) {
	f, err := read(body)
	if err != nil {
		return wire.Message{}, err
	}
	m := wire.Message{
		Name: MessageName, Action: wire.MessageDelete, Serial: serial,
		Shape: wire.ShapeJSON, Data: []byte(`{}`), Extras: []byte(`{"headers":{}}`),
	}
	return m, f.operation(&m)
}

// content is a message with what the fields say.
func (f fields) content() (m wire.Message, err *errcode.Error) {
	text, given, err := f.text("text")
	if err != nil {
		return m, err
	}
	if !given {
		return m, errcode.Errorf(errcode.BadBody, "the message has no text; use an empty string for a message without one")
	}
	metadata, err := f.object("metadata")
	if err != nil {
		return m, err
	}
	headers, err := f.object("headers")
	if err != nil {
		return m, err
	}
	flat, err := read(headers)
	if err != nil {
		return m, err
	}
	for name, value := range flat {
		if value[0] == '{' || value[0] == '[' {
			return m, errcode.Errorf(errcode.BadBody, "the header %.100q must be a string, a number, a boolean or null", name)
		}
	}
	return wire.Message{
		Name: MessageName, Shape: wire.ShapeJSON,
		Data: compact(struct {
			Text     string          `json:"text"`
			Metadata json.RawMessage `json:"metadata"`
		}{text, orEmpty(metadata)}),
		Extras: compact(struct {
			Headers json.RawMessage `json:"headers"`
		}{orEmpty(headers)}),
	}, nil
}

// operation puts into m what the fields say of a change itself.
func (f fields) operation(m *wire.Message) (err *errcode.Error) {
	if m.Description, _, err = f.text("description"); err != nil {
		return err
	}
	if m.By, _, err = f.text("clientId"); err != nil {
		return err
	}
	m.Metadata, err = f.object("metadata")
	return err
}

func orEmpty(object json.RawMessage) json.RawMessage {
	if len(object) == 0 {
		return json.RawMessage(`{}`)
	}
	return object
}

// compact is v as JSON in which < and & take one byte, since size limits count it.
func compact(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if e.Encode(v) != nil {
		panic("chat: a message of valid JSON cannot be encoded")
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// kinds are the annotation types of reactions, by the name that the REST API has for them.
var kinds = map[string]string{"unique": typeUnique, "distinct": typeDistinct, "multiple": typeMultiple}

const (
	typeUnique   = "reaction:unique.v1"
	typeDistinct = "reaction:distinct.v1"
	typeMultiple = "reaction:multiple.v1"
)

// React reads the body of a request that adds a reaction to a message: {type, name, count?, clientId?}.
func React(body []byte, serial string) (wire.Message, *errcode.Error) {
	f, err := read(body)
	if err != nil {
		return wire.Message{}, err
	}
	kind, _, err := f.text("type")
	if err != nil {
		return wire.Message{}, err
	}
	name, _, err := f.text("name")
	if err != nil {
		return wire.Message{}, err
	}
	m, err := reaction(kind, name, serial)
	if err == nil {
		m.ClientID, _, err = f.text("clientId")
	}
	if raw := f["count"]; err == nil && !isNull(raw) {
		switch {
		case m.Type != typeMultiple:
			err = errcode.Errorf(errcode.BadParamValue, "a reaction of type %q has no count; only those of type \"multiple\" do", kind)
		case json.Unmarshal(raw, &m.Count) != nil || m.Count < 1:
			err = errcode.Errorf(errcode.BadParamValue, "the count of a reaction must be a positive integer, got %.40s", raw)
		}
	}
	return m, err
}

// Unreact reads the query of a request that removes a reaction from a message: type, name unless the type is unique, and
// perhaps clientId.
func Unreact(query url.Values, serial string) (wire.Message, *errcode.Error) {
	m, err := reaction(query.Get("type"), query.Get("name"), serial)
	m.Action, m.ClientID = 1, query.Get("clientId")
	return m, err
}

func reaction(kind, name, serial string) (wire.Message, *errcode.Error) {
	typ, known := kinds[kind]
	if !known {
		return wire.Message{}, errcode.Errorf(errcode.BadParamValue, `the type of a reaction must be "unique", "distinct" or "multiple", got %.40q`, kind)
	}
	return wire.Message{MessageSerial: serial, Type: typ, Name: name}, nil
}
