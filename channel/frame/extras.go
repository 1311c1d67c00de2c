package frame

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
)

// userClaimKey is the key in extras that holds a token's claim about its user.
const userClaimKey = "userClaim"

// Object is a JSON object. All code that interprets JSON from a publisher reads it this way: keys match exactly after unescaping, and the
// last of several equal keys counts, as in JavaScript. Decoding into a struct would ignore letter case and merge duplicates, and so find
// values that the checks did not see.
type Object map[string]json.RawMessage

// ObjectOf returns nil if text is not a JSON object.
func ObjectOf(text []byte) (o Object) {
	if len(text) == 0 || json.Unmarshal(text, &o) != nil {
		return nil
	}
	return o
}

// DeleteAnyCase deletes a key in every letter case, because receivers may decode without regard to it. It reports whether there was one.
func (o Object) DeleteAnyCase(key string) bool {
	before := len(o)
	maps.DeleteFunc(o, func(k string, _ json.RawMessage) bool { return strings.EqualFold(k, key) })
	return len(o) < before
}

// mayHaveKey is a quick test that is false only if text has the key in no letter case. key must be ASCII letters other than k.
func mayHaveKey(text []byte, key string) bool {
	if bytes.IndexByte(text, '\\') >= 0 || bytes.Contains(text, []byte("\u017f")) { // an escape, or the long s, which folds to s
		return true
	}
	for i := 0; i+len(key)+1 < len(text); i++ {
		if text[i] == '"' && text[i+len(key)+1] == '"' && bytes.EqualFold(text[i+1:i+1+len(key)], []byte(key)) {
			return true
		}
	}
	return false
}

// extrasMap decodes extras if they may have a key, and otherwise returns nil.
func extrasMap(extras []byte, key string) Object {
	if !mayHaveKey(extras, key) {
		return nil
	}
	return ObjectOf(extras)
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

// ClaimsPrivilege reports whether any JSON decoder could find a value for extras.privileged: in any letter case, and under any of several
// equal keys. It is true whenever Privileged is not nil.
func ClaimsPrivilege(extras []byte) bool {
	if !mayHaveKey(extras, "privileged") {
		return false
	}
	var fields struct{ Privileged everSet }
	json.Unmarshal(extras, &fields) // text that is not an object has no fields
	return bool(fields.Privileged)
}

// everSet records whether any of the values decoded into it was not null.
type everSet bool

func (s *everSet) UnmarshalJSON(value []byte) error {
	*s = *s || string(value) != "null"
	return nil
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
	if text == "" && !mayHaveKey(extras, userClaimKey) {
		return extras
	}
	m := Object{}
	if len(extras) > 0 {
		json.Unmarshal(extras, &m)
	}
	switch given := m.DeleteAnyCase(userClaimKey); {
	case text == "" && !given:
		return extras
	case text != "":
		m[userClaimKey], _ = json.Marshal(text)
	}
	if len(m) == 0 {
		return nil
	}
	out, _ := json.Marshal(m)
	return out
}
