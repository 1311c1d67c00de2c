package hook

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"innkeeper/actor/std/bom"
	"innkeeper/channel/frame"
)

// reasonMax limits the bytes of a reason that become part of the error message.
const reasonMax = 1024

type object = frame.Object

func objectOf(raw []byte) object { return frame.ObjectOf(raw) }

func stringOf(raw json.RawMessage) (s string, ok bool) {
	return s, !isNull(raw) && json.Unmarshal(raw, &s) == nil
}

func isNull(raw json.RawMessage) bool { return len(raw) == 0 || string(raw) == "null" }

// marshal encodes values that cannot fail, without escaping HTML.
func marshal(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// decodeAction parses what the verdicts of all protocols have in common. detailKey names the field with details for the client.
func decodeAction(response []byte, detailKey string) (v verdict, fields object, err error) {
	response = bytes.ToValidUTF8(bom.Strip(response), []byte("\uFFFD"))
	if fields = objectOf(response); fields == nil {
		return v, nil, errors.New(`the response must be a JSON object such as {"action":"accept"}`)
	}
	switch action, _ := stringOf(fields["action"]); strings.ToLower(action) {
	case "accept":
		return v, fields, nil
	case "reject":
		v.reject = true
	default:
		return v, nil, errors.New(`action must be "accept" or "reject"`)
	}
	// A malformed detail must not turn a rejection into a failure, which may publish the message.
	for key, raw := range objectOf(fields[detailKey]) {
		if v.detail == nil {
			v.detail = map[string]string{}
		}
		text, ok := stringOf(raw)
		if !ok {
			text = string(raw)
		}
		v.detail[key] = text
	}
	var ok bool
	if v.reason, ok = stringOf(fields["reason"]); !ok {
		v.reason = v.detail["reason"]
	}
	v.reason = strings.ToValidUTF8(v.reason[:min(len(v.reason), reasonMax)], "")
	return v, fields, nil
}

// setHeaders replaces extras.headers of a message, and keeps its other extras.
func setHeaders(m *frame.Message, headers json.RawMessage) error {
	extras := objectOf(m.Extras)
	extras.DeleteAnyCase("headers")
	if !isNull(headers) {
		values := objectOf(headers)
		if values == nil {
			return errors.New("headers must be an object")
		}
		for _, value := range values {
			if value[0] == '{' || value[0] == '[' {
				return errors.New("the values of headers must be strings, numbers, booleans or null")
			}
		}
		if extras == nil {
			extras = object{}
		}
		extras["headers"] = headers
	}
	if m.Extras = nil; len(extras) > 0 {
		m.Extras = marshal(extras)
	}
	return nil
}

// messageType names what a message does.
func messageType(m *frame.Message) string {
	if m.Edit == nil {
		return "create"
	}
	switch m.Edit.Action {
	case frame.MessageUpdate:
		return "update"
	case frame.MessageDelete:
		return "delete"
	case frame.MessageAppend:
		return "append"
	case frame.Annotate:
		return "annotation.create"
	case frame.Unannotate:
		return "annotation.delete"
	}
	return fmt.Sprint("action.", m.Edit.Action)
}
