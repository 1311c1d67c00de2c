package filter

import (
	"encoding/json"

	"innkeeper/channel/frame"
)

// Subject is what filters see of one message. Its headers are decoded when the first filter asks for one, so several
// filters of one delivery share that work. Not safe for concurrent use.
type Subject struct {
	Name     string
	ClientID string
	Extras   []byte // JSON object, nil when absent

	headers map[string]any
	decoded bool
}

// header is the value of a header: a string, float64 or bool, else nil. Nested values are not part of flat headers.
func (s *Subject) header(name string) any {
	if !s.decoded {
		s.decoded = true
		if headers := frame.ObjectOf(s.Extras)["headers"]; headers != nil && json.Unmarshal(headers, &s.headers) != nil {
			s.headers = nil
		}
	}
	switch v := s.headers[name].(type) {
	case string, float64, bool:
		return v
	}
	return nil
}

// text is a string, nil for an absent one.
func text(s string) any {
	if s == "" {
		return nil
	}
	return s
}
