package console

import (
	"fmt"
	"slices"
	"strings"
)

// Filter selects entries of one app. An empty field selects everything.
type Filter struct {
	App string
	// Channel has the spellings of one search text. An entry matches if either of its channel names contains one, in any letter case.
	Channel    []string
	User       string
	Connection string // a connection ID or a socket ID
	Types      []Type
}

// ParseTypes reads a comma-separated list of types. It also accepts plurals, and "webhook" for Rule.
func ParseTypes(list string) (types []Type, err error) {
	for word := range strings.FieldsFuncSeq(strings.ToLower(list), func(r rune) bool { return r == ',' || r == ' ' }) {
		if word == "webhook" || word == "webhooks" {
			word = string(Rule)
		}
		i := slices.IndexFunc(Types, func(t Type) bool { return word == string(t) || word == string(t)+"s" || word == string(t)+"es" })
		if i < 0 {
			return nil, fmt.Errorf("unknown type %.40q; use one of %s", word, strings.Trim(fmt.Sprint(Types), "[]"))
		}
		if !slices.Contains(types, Types[i]) {
			types = append(types, Types[i])
		}
	}
	return types, nil
}

// matches ignores the app, by which the Hub has already selected the watches.
func (f *Filter) matches(e *Entry) bool {
	switch {
	case len(f.Types) > 0 && !slices.Contains(f.Types, e.Type) && !(e.Failed && slices.Contains(f.Types, Refusal)),
		f.User != "" && f.User != e.User,
		f.Connection != "" && f.Connection != e.Connection && f.Connection != e.SocketID:
		return false
	}
	return len(f.Channel) == 0 || slices.ContainsFunc(f.Channel, func(text string) bool {
		text = strings.ToLower(text)
		return strings.Contains(strings.ToLower(e.Channel), text) || strings.Contains(strings.ToLower(e.NativeChannel), text)
	})
}
