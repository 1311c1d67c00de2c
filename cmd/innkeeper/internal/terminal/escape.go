package terminal

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Escaped returns an Env whose outputs apply EscapeControls, so that no command can pass a name's control characters on to a terminal.
// It also applies to pipes, which often end in one.
func (env Env) Escaped() Env {
	env.Stdout, env.Stderr = &escaper{to: env.Stdout}, &escaper{to: env.Stderr}
	return env
}

// Raw returns an output without the escaping of Env.Escaped. It is for binary data, and for a command's own escape sequences.
func Raw(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.to
	}
	return w
}

// EscapeControls writes the characters that control a terminal or reorder its text as \uXXXX, and invalid bytes as \ufffd. Tabs and line
// ends stay. JSON keeps its value, because it can have the other characters only in strings.
func EscapeControls(text string) string { return string(appendEscaped(nil, []byte(text))) }

func appendEscaped(out, text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		isLayout := r == '\n' || r == '\t' || bytes.HasPrefix(text, []byte("\r\n"))
		if !isLayout && isControl(r) || r == utf8.RuneError && size == 1 {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return out
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// escaper applies EscapeControls to a stream. It makes one write for each write.
type escaper struct {
	to io.Writer

	mu   sync.Mutex
	tail []byte // an incomplete character or line end, which waits for the next write
}

func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := append(e.tail, p...)
	end := len(bytes.TrimSuffix(text, []byte("\r")))
	for i := max(0, len(text)-utf8.UTFMax+1); i < end; i++ {
		if !utf8.FullRune(text[i:]) {
			end = i
		}
	}
	e.tail = bytes.Clone(text[end:])
	if _, err := e.to.Write(appendEscaped(make([]byte, 0, end), text[:end])); err != nil {
		return 0, err
	}
	return len(p), nil
}
