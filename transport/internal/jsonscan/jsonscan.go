// Package jsonscan inspects JSON arrays and objects without decoding them. Decoding a short element can take a hundred times its size,
// so the number of elements must be checked first.
package jsonscan

import (
	"bytes"
	"iter"
)

// Elements yields the text of each element of a valid JSON array, or of each member of an object. It yields nothing for other values.
func Elements(value []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		value := bytes.TrimSpace(value)
		if len(value) < 2 || value[0] != '[' && value[0] != '{' {
			return
		}
		inner := value[1 : len(value)-1]
		start, depth, quoted := 0, 0, false
		for i := 0; i < len(inner); i++ {
			switch c := inner[i]; {
			case c == '\\':
				i++
			case c == '"':
				quoted = !quoted
			case quoted:
			case c == '[' || c == '{':
				depth++
			case c == ']' || c == '}':
				depth--
			case c == ',' && depth == 0:
				if !yield(bytes.TrimSpace(inner[start:i])) {
					return
				}
				start = i + 1
			}
		}
		if last := bytes.TrimSpace(inner[start:]); len(last) > 0 {
			yield(last)
		}
	}
}

// Count returns the number of objects in a JSON text, and the number of elements and members at all depths. An empty array or object counts
// as having one. The text need not be valid.
func Count(text []byte) (objects, values int) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{':
			objects++
			values++
		case c == '[' || c == ',':
			values++
		}
	}
	return objects, values
}

// Len returns the number of Elements.
func Len(value []byte) (n int) {
	for range Elements(value) {
		n++
	}
	return n
}

// QuotedLen returns about how many bytes a text takes as a JSON string, in which an escaped byte takes up to six.
func QuotedLen(text string) int {
	n := len(text)
	for i := range len(text) {
		switch c := text[i]; {
		case c < ' ' || c == '<' || c == '>' || c == '&':
			n += 5
		case c == '"' || c == '\\':
			n++
		}
	}
	return n
}
