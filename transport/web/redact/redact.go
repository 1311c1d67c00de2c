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
	// urlStart matches a scheme, also without its colon, and then the authority.
	urlStart  = regexp.MustCompile(`^(?:[^/?#@]*//+)?([^/?#]*)`)
	nextURL   = regexp.MustCompile(`,\s*[A-Za-z][A-Za-z0-9+.-]*://`)
	validHost = regexp.MustCompile(`^(?:\[[^\]]*\]|[^:]*)(?::[0-9]+)?$`)
	// secretSetting matches the start of a secret in a connection string, such as PostgreSQL's host=h password=x.
	secretSetting = regexp.MustCompile(`(?i)^[^?]*?(?:password|passwd|pass|pwd|secret|token|key)\s*=`)
)

// URL is a URL as logs, errors and pages may show it: without passwords, without a user that has none, which mostly is a
// token, and without the values of its query. The text need not be a valid URL.
func URL(text string) string {
	if before, _, _ := strings.Cut(text, "="); !strings.Contains(before, "//") { // a connection string
		text = hideSetting(text)
	}
	text, _, _ = strings.Cut(hideUnescapedPassword(text), "#")
	address, query, asks := strings.Cut(text, "?")
	address = urlUser.ReplaceAllStringFunc(address, func(user string) string {
		if name, _, ok := strings.Cut(user, ":"); ok {
			return name + ":" + Hidden + "@"
		}
		return user[:len(user)-len(strings.TrimPrefix(user, "//"))] + Hidden + "@"
	})
	switch address = hideSetting(address); {
	case !asks:
		return address
	case !strings.Contains(query, "="):
		return address + "?" + Hidden
	}
	return address + "?" + urlValue.ReplaceAllString(query, "="+Hidden)
}

// hideUnescapedPassword hides a password that contains a slash, a question mark or a number sign. Such a character ends the authority early,
// so the URL has a colon there and an at sign later.
func hideUnescapedPassword(text string) string {
	if next := nextURL.FindStringIndex(text); next != nil && strings.Contains(text[:next[0]], "@") { // a list of URLs
		return hideUnescapedPassword(text[:next[0]]) + "," + hideUnescapedPassword(text[next[0]+1:])
	}
	match := urlStart.FindStringSubmatchIndex(text)
	start, end, at := match[2], match[3], strings.LastIndexByte(text, '@')
	authority := text[start:end]
	colon := strings.IndexByte(authority, ':')
	if colon < 0 || at < end {
		return text
	}
	// A valid URL may have an at sign at the start of a path segment, or in a value of its query.
	between := text[end:at]
	plausible := strings.HasSuffix(between, "/") || strings.Contains(between, "?") && strings.Contains(between, "=")
	if plausible && validHost.MatchString(authority[strings.LastIndexByte(authority, '@')+1:]) {
		return text
	}
	return text[:start+colon+1] + Hidden + text[at:]
}

// hideSetting hides the first secret setting and everything after it, because quoting differs between formats.
func hideSetting(text string) string {
	if setting := secretSetting.FindString(text); setting != "" {
		return setting + Hidden
	}
	return text
}
