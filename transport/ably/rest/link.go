package rest

import (
	"net/http"
	"net/url"
	"strings"
)

// link adds the header line of one relation: to the page that q stands for of what this request asks for.
func (c *call) link(rel, last string, q url.Values) {
	for _, keep := range append([]string{"format", "v"}, shapeParams...) {
		if v := c.query.Get(keep); v != "" {
			q.Set(keep, v)
		}
	}
	c.w.Header().Add("Link", formatLink(rel, last, q))
}

// formatLink is the text of a Link header. The URL is relative to the last segment of the path and carries the whole state,
// because clients keep nothing but its query; it carries no credentials, no comma and no slash. A space is %20: SDKs in
// JavaScript read the query with decodeURIComponent, which leaves a + as it is.
func formatLink(rel, last string, q url.Values) string {
	return "<./" + last + "?" + strings.ReplaceAll(q.Encode(), "+", "%20") + `>; rel="` + rel + `"`
}

// relations are the URLs of the Link headers of a reply, by relation.
func relations(head http.Header) map[string]string {
	found := map[string]string{}
	for _, line := range head.Values("Link") {
		link, rel, _ := strings.Cut(strings.TrimPrefix(line, "<"), `>; rel="`)
		found[strings.TrimSuffix(rel, `"`)] = link
	}
	return found
}
