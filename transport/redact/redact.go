// Package redact removes credentials from text that appears in logs, errors and pages.
package redact

import (
	"regexp"
	"strings"
)

// Hidden stands for what is not shown, as in url.URL.Redacted.
const Hidden = "xxxxx"

var (
	urlUser  = regexp.MustCompile(`(^|//)[^/?#]*@`)
	urlValue = regexp.MustCompile(`=[^&;]*`)
)

// URL is a URL as logs, errors and pages may show it: without passwords, without a user that has none, which mostly is a
// token, and without the values of its query. The text need not be a valid URL.
func URL(text string) string {
	text, _, _ = strings.Cut(text, "#")
	address, query, asks := strings.Cut(text, "?")
	address = urlUser.ReplaceAllStringFunc(address, func(user string) string {
		if name, _, ok := strings.Cut(user, ":"); ok {
			return name + ":" + Hidden + "@"
		}
		return user[:len(user)-len(strings.TrimPrefix(user, "//"))] + Hidden + "@"
	})
	switch {
	case !asks:
		return address
	case !strings.Contains(query, "="):
		return address + "?" + Hidden
	}
	return address + "?" + urlValue.ReplaceAllString(query, "="+Hidden)
}
