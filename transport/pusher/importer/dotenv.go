package importer

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// maxValueBytes bounds a value, which references could otherwise double with every line.
const maxValueBytes = 1 << 20

var (
	assignment = regexp.MustCompile(`^(?:export\s+)?([A-Za-z_][\w.]*)\s*(?:=[ \t]*|$)`)
	reference  = regexp.MustCompile(`^\$\{([\w.]+)\}`)
)

// parseEnv reads a .env file the way Laravel does: only ${NAME} is a reference, and a dollar sign is otherwise literal. Errors never
// repeat a line, because it may hold a secret. It does not use godotenv, which also expands $NAME and would change such a secret.
func parseEnv(text string) (map[string]string, error) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	vars := map[string]string{}
	for rest := text; ; {
		if rest = strings.TrimLeft(rest, " \t\n"); rest == "" {
			return vars, nil
		}
		line, next, _ := strings.Cut(rest, "\n")
		if line[0] == '#' {
			rest = next
			continue
		}
		start := len(text) - len(rest)
		m := assignment.FindStringSubmatch(line)
		err := errors.New("it does not have the form NAME=value")
		if m != nil {
			vars[m[1]], rest, err = readValue(rest[len(m[0]):], vars)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", strings.Count(text[:start], "\n")+1, err)
		}
	}
}

// readValue reads the value at the start of s, and returns what follows the line on which it ends.
func readValue(s string, vars map[string]string) (value, rest string, err error) {
	var quote byte
	if s != "" && (s[0] == '"' || s[0] == '\'') {
		quote, s = s[0], s[1:]
	}
	var b strings.Builder
	for ; s != "" && b.Len() <= maxValueBytes; s = s[1:] {
		switch c := s[0]; {
		case quote != 0 && c == quote:
			_, rest, _ = strings.Cut(s, "\n")
			return b.String(), rest, nil
		case quote == 0 && (c == '\n' || c == '#'):
			_, rest, _ = strings.Cut(s, "\n")
			return strings.TrimSpace(b.String()), rest, nil
		case quote == '"' && c == '\\' && len(s) > 1 && strings.IndexByte(`"\$`, s[1]) >= 0:
			s = s[1:]
			b.WriteByte(s[0])
		case quote != '\'' && c == '$':
			text, length := expand(s, vars)
			b.WriteString(text)
			s = s[length-1:]
		default:
			b.WriteByte(c)
		}
	}
	switch {
	case b.Len() > maxValueBytes:
		return "", "", fmt.Errorf("the value exceeds %d bytes", maxValueBytes)
	case quote != 0:
		return "", "", fmt.Errorf("the closing %c is missing", quote)
	}
	return strings.TrimSpace(b.String()), "", nil
}

// expand returns the text for the dollar sign at the start of s, and how much of s it replaces. An unknown reference stays as it is.
func expand(s string, vars map[string]string) (text string, length int) {
	if m := reference.FindStringSubmatch(s); m != nil {
		if value, known := vars[m[1]]; known {
			return value, len(m[0])
		}
	}
	return "$", 1
}
