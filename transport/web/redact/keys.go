package redact

import (
	"regexp"
	"strings"
)

// KeyName returns what was given as the name or ID of a key. Names have no colon, so what follows one is the secret of a whole key.
func KeyName(given string) string {
	if name, _, whole := strings.Cut(given, ":"); whole {
		return name + ":" + Hidden
	}
	return given
}

// keyInPath does not end a secret at a slash, which secrets can contain.
var keyInPath = regexp.MustCompile(`(?s)(/keys/[^/:]*?)(?::|%3[Aa]).*?(/requestToken|/revokeTokens|/revoke)?$`)

// KeyPath returns the path of a request, escaped or not, without the secret of a whole key that stands in place of a key's name.
func KeyPath(path string) string {
	if !strings.Contains(path, "/keys/") {
		return path
	}
	return keyInPath.ReplaceAllString(path, "${1}:"+Hidden+"${2}")
}

var keyStart = regexp.MustCompile(`[\w-]+\.[\w-]+:`)

// Keys hides the secrets of whole keys anywhere in a text. Channel names can have the same form, so exists must confirm a key's name.
func Keys(text string, exists func(name string) bool) string {
	colon := strings.LastIndexByte(text, ':')
	if colon < 0 || !strings.Contains(text[:colon], ".") {
		return text
	}
	var out strings.Builder
	for m := keyStart.FindStringIndex(text); m != nil; m = keyStart.FindStringIndex(text) {
		name := text[m[0] : m[1]-len(":")]
		out.WriteString(text[:m[1]])
		if text = text[m[1]:]; !exists(name) {
			continue
		}
		end := strings.IndexAny(text, ` "`)
		if end < 0 {
			end = len(text)
		}
		if end > 0 {
			out.WriteString(Hidden)
			text = text[end:]
		}
	}
	return out.String() + text
}
