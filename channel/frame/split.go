package frame

import (
	"unicode/utf16"
	"unicode/utf8"
)

// Split holds the fragments of characters at the ends of an appended text, so that its data is always valid UTF-8. A fragment is part of
// a UTF-8 sequence, or the result of Surrogate. A character is delivered with the append that completes it.
type Split struct {
	Head string // continues the Tail of the previous append
	Tail string // begins a character
}

// Replacement stands for a fragment that cannot be completed.
const Replacement = string(utf8.RuneError)

// surrogateMark starts the fragment of a surrogate. It never occurs in UTF-8.
const surrogateMark = 0xff

// Surrogate returns the fragment for one half of a UTF-16 surrogate pair.
func Surrogate(r rune) string { return string([]byte{surrogateMark, byte(r >> 8), byte(r)}) }

// Continue completes the first character of an append with the Tail of the previous one. It modifies m.Edit, but not the bytes of m.Data.
// A tail is dropped if the text continues without completing it.
func (m *Message) Continue(tail string) {
	s := &m.Edit.Split
	char, empty := tail+s.Head, len(m.Data) == 0 && s.Tail == ""
	switch {
	case empty && (s.Head == "" || !utf8.FullRuneInString(char)):
		s.Tail = char
	case s.Head != "":
		m.Data = append(utf8.AppendRune(nil, joinFragments(char)), m.Data...)
	}
	s.Head = ""
}

func joinFragments(s string) rune {
	if len(s) == 6 && s[0] == surrogateMark && s[3] == surrogateMark {
		return utf16.DecodeRune(rune(s[1])<<8|rune(s[2]), rune(s[4])<<8|rune(s[5]))
	}
	r, _ := utf8.DecodeRuneInString(s)
	return r
}

// HasSplit reports whether a publish has fragments of characters.
func HasSplit(messages []Message) bool { return Edits(messages) && messages[0].Edit.Split != Split{} }
