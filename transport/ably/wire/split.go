package wire

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"innkeeper/channel/frame"
)

// A publisher that cuts a text by length can split a character between two appends. In JSON, the parts arrive as the escapes of
// surrogates, and in MessagePack as parts of a UTF-8 sequence.

// escapeBytes is the length of an escape such as \ud83d.
const escapeBytes = 6

var replacement = []byte(frame.Replacement)

func (s *jsonSource) splitStr() (text []byte, split frame.Split, valid bool) {
	s.peek()
	start := s.i + 1
	text = s.str()
	if bytes.HasPrefix(text, replacement) {
		split.Head = s.surrogate(start, 0xdc00)
	}
	if bytes.HasSuffix(text, replacement) {
		split.Tail = s.surrogate(max(s.i-1-escapeBytes, start), 0xd800)
	}
	return text, split, true
}

// surrogate returns the fragment for the escape at an index, if it is one of the 1,024 surrogates from first.
func (s *jsonSource) surrogate(at int, first rune) string {
	if r, ok := s.hex4(at + 2); ok && string(s.b[at:at+2]) == `\u` && r&^0x3ff == first {
		return frame.Surrogate(r)
	}
	return ""
}

func (s *msgpackSource) splitStr() (text []byte, split frame.Split, valid bool) {
	text = s.str()
	if utf8.Valid(text) {
		return text, split, true
	}
	start, end := 0, len(text)
	for start < min(end, utf8.UTFMax-1) && !utf8.RuneStart(text[start]) {
		start++
	}
	for i := max(start, end-utf8.UTFMax+1); i < end; i++ {
		if !utf8.FullRune(text[i:]) {
			end = i
		}
	}
	if !utf8.Valid(text[start:end]) {
		return nil, split, false
	}
	split = frame.Split{Head: string(text[:start]), Tail: string(text[end:])}
	return slices.Concat(placeholder(split.Head), text[start:end], placeholder(split.Tail)), split, false
}

// placeholder returns what stands for a fragment in a decoded text.
func placeholder(fragment string) []byte {
	if fragment == "" {
		return nil
	}
	return replacement
}

// moveFragments removes the placeholders from the data of an append, and records their fragments.
func moveFragments(m *frame.Message, split frame.Split) {
	m.Data = bytes.TrimSuffix(bytes.TrimPrefix(m.Data, placeholder(split.Head)), placeholder(split.Tail))
	m.Edit.Split = split
}
