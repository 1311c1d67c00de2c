// Package wire decodes the messages of Pusher clients and encodes those of the server.
package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"innkeeper/transport/pusher/names"
)

// The events of the protocol that clients send.
const (
	EventPing        = "pusher:ping"
	EventPong        = "pusher:pong"
	EventSubscribe   = "pusher:subscribe"
	EventUnsubscribe = "pusher:unsubscribe"
	EventSignIn      = "pusher:signin"
)

// Message is one message from a client.
type Message struct {
	Event   string          `json:"event"`
	Channel string          `json:"channel"`
	Data    json.RawMessage `json:"data"`
}

// Decode decodes a client's message. The result does not refer to b.
func Decode(b []byte) (Message, error) {
	var m Message
	if !utf8.Valid(b) {
		return m, errors.New("the message is not valid UTF-8")
	}
	if err := Unmarshal("the message", b, &m); err != nil {
		return m, err
	}
	if m.Event == "" {
		return m, errors.New("the message has no event")
	}
	return m, nil
}

// Unmarshal decodes a JSON object, and describes errors without the names of Go types.
func Unmarshal(what string, b []byte, v any) error {
	err := json.Unmarshal(b, v)
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case ok && mismatch.Field != "":
		return fmt.Errorf("the field %s of %s must not be a JSON %s", mismatch.Field, what, mismatch.Value)
	case ok:
		return fmt.Errorf("%s must be a JSON object, but is a JSON %s", what, mismatch.Value)
	case err != nil:
		return fmt.Errorf("%s is not valid JSON: %v", what, err)
	}
	return nil
}

// Request is the data of a subscribe, unsubscribe or sign-in message.
type Request struct {
	Channel     string `json:"channel"`
	Auth        string `json:"auth"`
	ChannelData string `json:"channel_data"`
	UserData    string `json:"user_data"`
}

// Request decodes the message's data, which is an object or a string that contains one.
func (m Message) Request() (Request, error) {
	var r Request
	text, _ := Text(m.Data)
	err := Unmarshal("the data of "+m.Event, text, &r)
	return r, err
}

// Text returns the contents of a JSON string, or the source text of any other value. It returns nil for null and for no value.
func Text(value json.RawMessage) (text []byte, wasString bool) {
	var s string
	switch {
	case len(value) == 0 || string(value) == "null":
		return nil, false
	case value[0] == '"' && json.Unmarshal(value, &s) == nil:
		return []byte(s), true
	}
	return value, false
}

// User is a presence member or a signed-in user.
type User struct {
	ID        string
	NumericID bool            // the ID was a JSON number
	Info      json.RawMessage // nil if absent
	Watchlist []string
}

// ParseChannelData decodes the channel_data of a presence subscription.
func ParseChannelData(text string) (User, error) {
	var data struct {
		ID   json.RawMessage `json:"user_id"`
		Info json.RawMessage `json:"user_info"`
	}
	if err := Unmarshal("channel_data", []byte(text), &data); err != nil {
		return User{}, err
	}
	id, err := userID(data.ID)
	if err != nil {
		return User{}, fmt.Errorf("user_id of channel_data: %w", err)
	}
	return User{ID: id, NumericID: data.ID[0] != '"', Info: data.Info}, nil
}

// ParseUserData decodes the user_data of a sign-in.
func ParseUserData(text string) (User, error) {
	var data struct {
		ID        json.RawMessage   `json:"id"`
		Info      json.RawMessage   `json:"user_info"`
		Watchlist []json.RawMessage `json:"watchlist"`
	}
	if err := Unmarshal("user_data", []byte(text), &data); err != nil {
		return User{}, err
	}
	id, err := userID(data.ID)
	if err != nil {
		return User{}, fmt.Errorf("id of user_data: %w", err)
	}
	u := User{ID: id, Info: data.Info}
	for i, value := range data.Watchlist {
		if id, err = userID(value); err != nil {
			return User{}, fmt.Errorf("watchlist[%d] of user_data: %w", i, err)
		}
		u.Watchlist = append(u.Watchlist, id)
	}
	return u, nil
}

// userID accepts a string or a number, so that 7 and "7" are the same user.
func userID(value json.RawMessage) (string, error) {
	text, wasString := Text(value)
	if !wasString && len(text) > 0 && !bytes.ContainsAny(text[:1], "-0123456789") {
		return "", fmt.Errorf("the user ID %.40s is neither a string nor a number", text)
	}
	return string(text), names.CheckUserID(string(text))
}
