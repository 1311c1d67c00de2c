package dispatch

import (
	"regexp"
	"time"

	"innkeeper/actor/std/bom"
)

// A webhook's URL can hit a catch-all route, such as that of a single-page app, which answers every request with 200 and a page. The
// events still count as delivered, because a real handler may render a page too, but the attempt and the rule's status warn.

const (
	// WebPageWarning describes an accepted request whose response is a page.
	WebPageWarning = "the target answered with a whole HTML page, so its URL may hit a catch-all route that discards events"
	// WebPageRemedy says what to do about that.
	WebPageRemedy = "check the rule's target.url; if it is right, make the handler respond without a page"

	// webPageFor ends the warning on a node that has made no further request, for example because it is no longer the leader.
	webPageFor = time.Hour
	// pageStartBytes bounds the search for the start of a page.
	pageStartBytes = 4096
)

// pageStart ignores Content-Type, because many frameworks label a plain "ok" as HTML.
var pageStart = regexp.MustCompile(`(?is)^(\s|<!--.*?-->|<\?xml.*?\?>)*<(!doctype\s+html|html)[\s>]`)

func isWebPage(body []byte) bool {
	return pageStart.Match(bom.Strip(body[:min(len(body), pageStartBytes)]))
}

// WebPage reports whether the target has recently answered with a page, and has not accepted a request without one since.
func (l *AttemptLog) WebPage(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.webPageAt.IsZero() && now.Sub(l.webPageAt) < webPageFor
}

// noteWebPage follows an accepted attempt. A test can end the warning but does not begin it, because it loses no event. l.mu is held.
func (l *AttemptLog) noteWebPage(a *Attempt) {
	switch {
	case a.Warning == "":
		l.webPageAt = time.Time{}
	case !a.Test:
		l.webPageAt = a.Time
	}
}
