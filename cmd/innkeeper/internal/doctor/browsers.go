package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// anyOrigin stands for a web page if --origin is not set. It appears only in headers.
const anyOrigin = "https://innkeeper-doctor.invalid"

// sdkHeaders are those of ably-js that need a preflight.
var sdkHeaders = []string{"ably-agent", "authorization", "content-type", "x-ably-version"}

// cors makes the requests of a web page that calls Ably's REST API. They are not probes, and need no credentials.
func (d *deployment) cors(ctx context.Context) result {
	const remedy = "forward OPTIONS requests, and do not add, change or remove Access-Control headers, because nodes set them; " +
		"if the proxy admits only some origins, pass one with --origin"
	origin := cmp.Or(d.origin, anyOrigin)
	preflight := request{method: http.MethodOptions, target: "/channels/innkeeper-doctor/messages", header: http.Header{
		"Origin": {origin}, "Access-Control-Request-Method": {http.MethodPost}, "Access-Control-Request-Headers": {strings.Join(sdkHeaders, ",")},
	}}
	read := request{method: http.MethodGet, target: usualPaths[ably], header: http.Header{"Origin": {origin}}}
	for _, q := range []request{preflight, read} {
		subject := "browsers cannot call the REST API: " + q.method + " " + d.prefix() + q.target
		res, body, err := d.fetch(ctx, d.anonymous, q)
		if err == nil && res.StatusCode/100 != 2 {
			err = statusError(res.StatusCode, body)
		}
		if err != nil {
			return failure(err, remedy).about(subject)
		}
		if fault := corsFault(res.Header, origin, q.method == http.MethodOptions); fault != "" {
			return report(failed, "%s", fault).about(subject).remedy(remedy)
		}
	}
	return report(passed, "pages of other origins can call the REST API")
}

// corsFault applies the Fetch standard's CORS check, and returns "" if that passes. ably-js sends requests with credentials, for which
// browsers accept no wildcards.
func corsFault(h http.Header, origin string, preflight bool) string {
	for _, field := range [][2]string{{"Access-Control-Allow-Origin", origin}, {"Access-Control-Allow-Credentials", "true"}} {
		name, want := field[0], field[1]
		if got := strings.Join(h.Values(name), ", "); got != want {
			return fmt.Sprintf("%s is %.200q instead of %q", name, got, want)
		}
	}
	if !preflight {
		return ""
	}
	list := strings.ToLower(strings.Join(h.Values("Access-Control-Allow-Headers"), ","))
	allowed := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range sdkHeaders {
		if !slices.Contains(allowed, name) {
			return "Access-Control-Allow-Headers lacks " + name
		}
	}
	return ""
}
