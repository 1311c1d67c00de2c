package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// anyOrigin stands for a web page if --origin is not set. It appears only in headers.
const anyOrigin = "https://innkeeper-doctor.invalid"

// browserRequest is a kind of request that an SDK makes in a web page.
type browserRequest struct {
	protocol     string
	method, path string
	headers      []string // those that the Fetch standard does not safelist, in lowercase and sorted
	credentials  bool     // the credentials mode is "include", in which a wildcard stands only for itself
	reads        []string // response headers that the SDK needs
}

// ablyRequests has each method and path prefix of ably-js and of the SDKs that build on it. It includes credentials with Authorization.
func ablyRequests() []browserRequest {
	const channel, room = "/channels/innkeeper-doctor/messages", "/chat/v4/rooms/innkeeper-doctor/messages/0"
	withoutBody := []string{"ably-agent", "authorization", "x-ably-clientid", "x-ably-version"}
	withBody := []string{"ably-agent", "authorization", "content-type", "x-ably-clientid", "x-ably-version"}
	errorCode := []string{"x-ably-errorcode"} // other responses, such as pages with their links, arrive in an envelope
	return []browserRequest{
		{ably, http.MethodPost, channel, withBody, true, errorCode},
		{ably, http.MethodGet, channel, withoutBody, true, nil},
		{ably, http.MethodPatch, channel + "/0", withBody, true, errorCode},
		{ably, http.MethodPut, room, withBody, true, nil},
		{ably, http.MethodDelete, room + "/reactions", withoutBody, true, nil},
		{ably, http.MethodPost, "/keys/innkeeper.doctor/requestToken", []string{"ably-agent", "content-type", "x-ably-version"}, false, errorCode},
		{ably, http.MethodGet, usualPaths[ably], []string{"ably-agent", "x-ably-version"}, false, nil},
		{ably, http.MethodPost, "/comet/innkeeper-doctor/send", []string{"content-type"}, false, nil},
		{ably, http.MethodGet, "/sse", nil, false, nil},
	}
}

// browserRequests returns the requests that apply to the deployment. Pusher's client uses only WebSockets, to which CORS does not apply.
func (d *deployment) browserRequests() (list []browserRequest) {
	if d.served.clients[ably].forwarded() && d.unstrippedPrefix() == "" {
		list = ablyRequests()
	}
	if d.origin == "" { // Centrifugo's transports admit only client.allowed_origins
		return list
	}
	add := func(method, path string, headers ...string) {
		if path != "" {
			list = append(list, browserRequest{protocol: centrifugo, method: method, path: strings.TrimPrefix(path, d.unstrippedPrefix()), headers: headers})
		}
	}
	if d.served.centrifugoStream.forwarded() { // otherwise pages use WebSockets, and the check stream-route warns
		add(http.MethodGet, d.seen.App.CentrifugoSSE)
		add(http.MethodPost, d.seen.App.CentrifugoHTTPStream, "content-type")
		add(http.MethodPost, d.seen.App.CentrifugoEmulation, "content-type")
	}
	return list
}

// cors makes the requests of web pages. They are not probes. They have no key and no body, so a node refuses all that would have an effect.
func (d *deployment) cors(ctx context.Context) result {
	if strings.EqualFold(d.origin, d.base.Scheme+"://"+d.base.Host) {
		return report(passed, "pages of %s need no CORS, because that is the origin of this address", d.origin)
	}
	requests := d.browserRequests()
	for _, q := range requests { // one at a time, because a burst would use up its attempts at a proxy's rate limit
		if r := d.tryFromPage(ctx, q); r.Status != passed {
			return r
		}
	}
	r := report(passed, "browsers allow %d kinds of SDK requests from %s", len(requests), cmp.Or(d.origin, "other origins"))
	if d.origin == "" && d.seen.App.CentrifugoEmulation != "" {
		r.Detail += "; pass --origin to check Centrifugo's HTTP transports too"
	}
	return r
}

// tryFromPage sends a request as a browser does, after a preflight if it needs one.
func (d *deployment) tryFromPage(ctx context.Context, q browserRequest) result {
	remedy := "forward this path with all methods, including OPTIONS, and do not add, change or remove Access-Control headers, because nodes set them; "
	if q.protocol == centrifugo {
		remedy += "add the origin to the app's centrifugo.client.allowed_origins"
	} else {
		remedy += "if the proxy admits only some origins, pass one with --origin"
	}
	origin := cmp.Or(d.origin, anyOrigin)
	steps := []request{{method: q.method, target: q.path, header: http.Header{"Origin": {origin}}}}
	if len(q.headers) > 0 {
		steps = slices.Insert(steps, 0, request{method: http.MethodOptions, target: q.path, header: http.Header{
			"Origin": {origin}, "Access-Control-Request-Method": {q.method}, "Access-Control-Request-Headers": {strings.Join(q.headers, ",")},
		}})
	}
	for _, step := range steps {
		subject := "browsers block an SDK's request: " + step.method + " " + d.prefix() + q.path
		res, body, err := d.fetch(ctx, d.anonymous, step)
		if err != nil {
			return failure(err, remedy).about(subject)
		}
		// SDKs must be able to read errors too, for example to renew a token.
		isPreflight, fault := step.method == http.MethodOptions, q.responseFault(res.Header, origin)
		if isPreflight {
			fault = q.preflightFault(res.Header, origin)
		}
		refusedByProxy := statusRemedy(res.StatusCode) != "" || res.StatusCode == http.StatusMethodNotAllowed
		switch {
		case isPreflight && res.StatusCode/100 != 2, refusedByProxy:
			return failure(statusError(res.StatusCode, body), remedy).about(subject)
		case fault != "":
			return report(failed, "%s, with status %d", fault, res.StatusCode).about(subject).remedy(remedy)
		}
	}
	return report(passed, "")
}

// originFault applies the Fetch standard's CORS check. Like the methods below, it returns "" if a browser accepts the headers.
func (q browserRequest) originFault(h http.Header, origin string) string {
	allowed := strings.Join(h.Values("Access-Control-Allow-Origin"), ", ")
	if wildcard := allowed == "*" && !q.credentials; allowed != origin && !wildcard {
		return fmt.Sprintf("Access-Control-Allow-Origin is %.200q instead of %q", allowed, origin)
	}
	if got := strings.Join(h.Values("Access-Control-Allow-Credentials"), ", "); q.credentials && got != "true" {
		return fmt.Sprintf(`Access-Control-Allow-Credentials is %.200q instead of "true"`, got)
	}
	return ""
}

// preflightFault follows the standard's CORS-preflight fetch.
func (q browserRequest) preflightFault(h http.Header, origin string) string {
	var methods []string
	if q.method != http.MethodGet && q.method != http.MethodPost { // these are safelisted
		methods = []string{q.method}
	}
	return cmp.Or(q.originFault(h, origin), q.listFault(h, allowMethods, methods), q.listFault(h, "Access-Control-Allow-Headers", q.headers))
}

// responseFault checks the response to the request itself.
func (q browserRequest) responseFault(h http.Header, origin string) string {
	if fault := q.originFault(h, origin); fault != "" || len(q.reads) == 0 {
		return fault
	}
	return q.listFault(h, "Access-Control-Expose-Headers", q.reads)
}

const allowMethods = "Access-Control-Allow-Methods"

// listFault checks that a header is a valid list that covers the wanted names.
func (q browserRequest) listFault(h http.Header, header string, wanted []string) string {
	text := strings.Join(h.Values(header), ",")
	if header != allowMethods { // methods are case-sensitive
		text = strings.ToLower(text)
	}
	var names []string
	for element := range strings.SplitSeq(text, ",") {
		name := strings.TrimSpace(element)
		if name != "" && !httpguts.ValidHeaderFieldName(name) {
			return fmt.Sprintf("%s has the invalid element %.200q", header, name)
		}
		names = append(names, name)
	}
	wildcard := !q.credentials && slices.Contains(names, "*")
	for _, name := range wanted {
		if !wildcard && !slices.Contains(names, name) {
			return header + " lacks " + name
		}
	}
	return ""
}
