package frame

import (
	"bytes"
	"encoding/json"
)

// ImportedExtra is the field of a message's extras that marks it as history from elsewhere. Jobs do not receive such a message, and it
// wakes none.
const ImportedExtra = "imported"

// IsImported reports whether ImportedExtra is true.
func (m *Message) IsImported() bool {
	mayHaveField := bytes.Contains(m.Extras, []byte(ImportedExtra)) || bytes.Contains(m.Extras, []byte(`\u00`)) // its name can be escaped
	if !mayHaveField {
		return false
	}
	var extras map[string]json.RawMessage
	return json.Unmarshal(m.Extras, &extras) == nil && string(extras[ImportedExtra]) == "true"
}

// HasImported reports whether any of the messages is imported.
func HasImported(messages []Message) bool {
	for i := range messages {
		if messages[i].IsImported() {
			return true
		}
	}
	return false
}
