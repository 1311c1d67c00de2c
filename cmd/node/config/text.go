package config

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// lineError is an error at a line of a file, with a remedy.
type lineError struct {
	line int
	text string
}

func (e *lineError) Error() string { return fmt.Sprintf("line %d %s", e.line, e.text) }

// readable returns the text of a file as UTF-8 without a byte order mark, and with a code fence around all of it emptied, so that
// lines keep their numbers. Editors on Windows save UTF-16; a fence comes along when a file is copied from a page or a chat.
func readable(b []byte) ([]byte, error) {
	b, err := unmarked(b)
	if err != nil {
		return nil, err
	}
	lineAt := func(i int) int { return bytes.Count(b[:i], []byte("\n")) + 1 }
	for i := 0; i < len(b); {
		r, size := utf8.DecodeRune(b[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			return nil, &lineError{lineAt(i), fmt.Sprintf("is not UTF-8: it holds the byte 0x%02X (%q in Windows-1252); save the file as UTF-8, such as with: iconv -f WINDOWS-1252 -t UTF-8",
				b[i], charmap.Windows1252.DecodeByte(b[i]))}
		case r == 0:
			return nil, &lineError{lineAt(i), "holds a NUL character, as UTF-16 without a byte order mark does; save the file as UTF-8"}
		}
		i += size
	}
	return withoutFence(b), nil
}

// unmarked returns text with a byte order mark as UTF-8 without one, and other text as it is.
func unmarked(b []byte) ([]byte, error) {
	b, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	return b, err
}

// withoutFence empties the first and the last line that are not blank, if they are a code fence.
func withoutFence(b []byte) []byte {
	lines := bytes.SplitAfter(b, []byte("\n"))
	first, last := -1, -1
	for i, line := range lines {
		if len(bytes.TrimSpace(line)) > 0 {
			if first < 0 {
				first = i
			}
			last = i
		}
	}
	if first < 0 || !isFence(string(lines[first])) {
		return b
	}
	lines[first] = []byte("\n")
	if last > first && isFence(string(lines[last])) {
		lines[last] = nil
	}
	return bytes.Join(lines, nil)
}

func isFence(line string) bool {
	line = strings.TrimSpace(line)
	return strings.HasPrefix(line, "```") || strings.HasPrefix(line, "~~~")
}

var yamlLine = regexp.MustCompile(`^line (\d+): `)

// remedy finds in a text what commonly makes it invalid YAML and is hard to see; nil if it finds nothing. problem is what the
// YAML library says.
func remedy(text, problem string) *lineError {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if isFence(line) {
			return &lineError{i + 1, "is a code fence (```) and not part of the configuration; remove it"}
		}
		indent := line[:len(line)-len(strings.TrimLeft(line, " \t\u00a0"))]
		if strings.Contains(indent, "\u00a0") || strings.Contains(line, ":\u00a0") {
			return &lineError{i + 1, "holds a no-break space, as text copied from a web page does; replace it by an ordinary space"}
		}
	}
	if m := yamlLine.FindStringSubmatch(problem); m != nil {
		n, _ := strconv.Atoi(m[1])
		for _, at := range []int{n, n + 1} { // the library counts some lines from 0
			if at >= 1 && at <= len(lines) && strings.Contains(lines[at-1][:len(lines[at-1])-len(strings.TrimLeft(lines[at-1], " \t"))], "\t") {
				return &lineError{at, "is indented with a tab; use spaces"}
			}
		}
	}
	return nil
}
