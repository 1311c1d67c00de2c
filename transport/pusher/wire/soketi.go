package wire

import (
	"encoding/json"
	"strings"

	"innkeeper/channel/frame"
)

// Pusher sends user IDs and the data of client events as strings, while soketi keeps their JSON types. For apps that want soketi's
// forms, the gateway that receives a value records its type in privileged extras, which clients of other protocols cannot forge.

// Types says which values of a client event were not JSON strings.
type Types struct{ NumericUser, RawData bool }

var extrasOfTypes = map[Types]string{
	{NumericUser: true}:                frame.NumericIDExtras,
	{RawData: true}:                    `{"privileged":{"rawData":true}}`,
	{NumericUser: true, RawData: true}: `{"privileged":{"numericClientId":true,"rawData":true}}`,
}

// Extras returns the extras that record the types, or nil if all values were strings.
func (t Types) Extras() []byte {
	if t == (Types{}) {
		return nil
	}
	return []byte(extrasOfTypes[t])
}

// TypesOf returns the types that a message's extras record.
func TypesOf(m *frame.Message) Types {
	if len(m.Extras) > 0 {
		for t, extras := range extrasOfTypes {
			if string(m.Extras) == extras {
				return t
			}
		}
	}
	return Types{}
}

// AppendUserID appends a user ID as a JSON string, or as a number if it was given as one.
func AppendUserID(dst []byte, id string, numeric bool) []byte {
	if numeric && isNumber(id) {
		return append(dst, id...)
	}
	return AppendString(dst, id)
}

func isNumber(s string) bool {
	return s != "" && strings.Trim(s, "0123456789+-.eE") == "" && json.Valid([]byte(s))
}

// AppendData appends the data of a client event as a JSON string, or with raw as the JSON value that it is.
func AppendData(dst, data []byte, raw bool) []byte {
	if raw {
		if compact, err := json.Marshal(json.RawMessage(data)); err == nil { // without newlines
			return append(dst, compact...)
		}
	}
	return AppendString(dst, data)
}

// AppendClientEvent appends a client event with the recorded types. userID is left out if it is empty.
func AppendClientEvent(dst []byte, event, channel string, data []byte, userID string, t Types) []byte {
	dst = AppendString(append(dst, `{"event":`...), event)
	dst = AppendString(append(dst, `,"channel":`...), channel)
	dst = AppendData(append(dst, `,"data":`...), data, t.RawData)
	if userID != "" {
		dst = AppendUserID(append(dst, `,"user_id":`...), userID, t.NumericUser)
	}
	return append(dst, "}\n"...)
}
