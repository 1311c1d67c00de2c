package frame

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// userClaimKey is the key in extras that holds a token's claim about its user.
const userClaimKey = "userClaim"

// extrasMap reads extras if they have a key, else it is nil.
func extrasMap(extras []byte, key string) map[string]json.RawMessage {
	if !bytes.Contains(extras, []byte(`"`+key+`"`)) {
		return nil
	}
	var m map[string]json.RawMessage
	json.Unmarshal(extras, &m) // the decoder made it: an object it is
	return m
}

// extrasFlag reads a boolean of extras.
func extrasFlag(extras []byte, key string) (value, given bool, err error) {
	raw, given := extrasMap(extras, key)[key]
	switch {
	case !given || string(raw) == "null":
		return false, false, nil
	case string(raw) == "true":
		return true, true, nil
	case string(raw) == "false":
		return false, true, nil
	}
	return false, false, fmt.Errorf("extras.%s must be true or false, not %.40s", key, raw)
}

// Ephemeral says whether a publish is to be delivered and not kept: extras.ephemeral of all its messages or of none.
func Ephemeral(messages []Message) (bool, error) {
	all := false
	for i := range messages {
		is, _, err := extrasFlag(messages[i].Extras, "ephemeral")
		if err != nil && len(messages) > 1 {
			err = fmt.Errorf("message %d: %w", i, err)
		}
		if err != nil {
			return false, err
		}
		if i > 0 && is != all {
			return false, fmt.Errorf("extras.ephemeral must be the same for all messages of a publish")
		}
		all = is
	}
	return all, nil
}

// EchoUnwanted says whether a publish asks not to be told to its own connection: extras.echo is false in all of it.
func EchoUnwanted(messages []Message) bool {
	for i := range messages {
		echo, given, err := extrasFlag(messages[i].Extras, "echo")
		if err != nil || !given || echo {
			return false
		}
	}
	return len(messages) > 0
}

// Privileged is extras.privileged, what a message asks for that not everybody may; nil when it asks for nothing.
func Privileged(extras []byte) []byte {
	asked := extrasMap(extras, "privileged")["privileged"]
	if string(asked) == "null" {
		return nil
	}
	return asked
}

// WithoutDelta takes out of extras what this server put in: clients send back what they received.
func WithoutDelta(extras []byte) []byte {
	m := extrasMap(extras, "delta")
	if _, is := m["delta"]; !is {
		return extras
	}
	delete(m, "delta")
	if len(m) == 0 {
		return nil
	}
	out, _ := json.Marshal(m)
	return out
}

// WithDelta is extras that name the message a delta is to be applied to.
func WithDelta(extras []byte, from string) []byte {
	m := map[string]json.RawMessage{}
	if len(extras) > 0 {
		json.Unmarshal(extras, &m)
	}
	m["delta"], _ = json.Marshal(map[string]string{"from": from, "format": "vcdiff"})
	out, _ := json.Marshal(m)
	return out
}

// WithUserClaim is extras with a text about the user in the place where servers put it, "" for none. What clients put there
// does not stay. extras is a JSON object, or nil.
func WithUserClaim(extras []byte, text string) []byte {
	if text == "" && !bytes.Contains(extras, []byte(userClaimKey)) && !bytes.Contains(extras, []byte(`\`)) { // escapes may hide it
		return extras
	}
	m := map[string]json.RawMessage{}
	if len(extras) > 0 {
		json.Unmarshal(extras, &m)
	}
	_, given := m[userClaimKey]
	switch {
	case text == "" && !given:
		return extras
	case text == "":
		delete(m, userClaimKey)
	default:
		m[userClaimKey], _ = json.Marshal(text)
	}
	if len(m) == 0 {
		return nil
	}
	out, _ := json.Marshal(m)
	return out
}
