package config

import (
	"fmt"
	"os"
	"strings"
)

// A file for "docker run --env-file" is no shell script: quotes around a value become part of it, and so does the carriage return of
// a Windows line end.

// bare is the value of a variable without them.
func bare(text string) string {
	text = strings.TrimSuffix(text, "\r")
	if len(text) < 2 || text[0] != text[len(text)-1] || text[0] != '"' && text[0] != '\'' {
		return text
	}
	if inner := text[1 : len(text)-1]; !strings.Contains(inner, text[:1]) {
		return inner
	}
	return text
}

// Variable is the value of a variable in environ ("NAME=value"), "" when it is not set.
func Variable(environ []string, name string) string {
	value, _ := lookup(environ, name)
	return value
}

func lookup(environ []string, name string) (value string, ok bool) {
	for _, entry := range environ {
		if n, v, isSet := strings.Cut(entry, "="); isSet && n == name {
			if name == TokenEnv { // a token in a configuration file can contain quotes
				return strings.TrimSuffix(v, "\r"), true
			}
			return bare(v), true
		}
	}
	return "", false
}

// ambiguity explains why the quotes or the carriage return of a variable cannot be removed, or returns "". Guessing could change who
// is admitted, or start a node without its data.
func ambiguity(s Setting, text string) string {
	switch s.Path {
	case "node.data_dir":
		if _, err := os.Lstat(text); err == nil && bare(text) != text {
			return fmt.Sprintf("%q exists with the quotes or the carriage return in its name; rename it to %q to keep its data", text, bare(text))
		}
	case "admin.tokens":
		if bare(text) != strings.TrimSuffix(text, "\r") {
			return "is in quotes, which could be part of the token; remove them where the variable is set, and where the token is used"
		}
	}
	return ""
}
