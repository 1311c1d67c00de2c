package redact

import (
	"regexp"
	"strings"
)

// urlPath matches a URL with a path, or a quoted one that lacks its scheme. The group ends where the path begins.
var urlPath = regexp.MustCompile(`((?:://|"[\w-]+(?:\.|:\d))[^\s"/]*)/[^\s"]+`)

// WithoutPath is URL that also hides the path and the query. A path can be a credential, as in the webhook URLs of chat services.
func WithoutPath(text string) string {
	text = URL(text)
	host := 0
	if scheme, _, found := strings.Cut(text, "://"); found && !strings.ContainsAny(scheme, "/?") {
		host = len(scheme) + len("://")
	}
	end := strings.IndexAny(text[host:], "/?")
	if end < 0 || text[host+end:] == "/" {
		return text
	}
	return text[:host+end] + "/" + Hidden
}

// Paths hides the paths of the URLs that a message quotes.
func Paths(message string) string { return urlPath.ReplaceAllString(message, "$1/"+Hidden) }
