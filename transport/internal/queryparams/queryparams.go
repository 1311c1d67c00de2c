// Package queryparams finds unknown query parameters. Innkeeper's own routes refuse them, and those of other vendors can only warn.
package queryparams

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Header has one value for each warning.
const Header = "X-Innkeeper-Warning"

// maxWarnings keeps the response's headers within the buffer of a proxy.
const maxWarnings = 4

// fromSDKs are the credentials of a REST request, and the parameters that Ably's SDKs add to it.
var fromSDKs = []string{"key", "access_token", "accessToken", "clientId", "v", "format", "envelope", "request_id", "rnd", "agent"}

// Check returns an error for the first unknown or malformed parameter. Ignoring it could select other data than the caller has meant.
func Check(u *url.URL, known ...string) error { return check(u, known, nil) }

// CheckREST is Check for a route on the client listener, which Ably's SDKs can request too.
func CheckREST(u *url.URL, known ...string) error { return check(u, known, fromSDKs) }

func check(u *url.URL, known, unlisted []string) error {
	query, err := url.ParseQuery(u.RawQuery) // URL.Query drops malformed parameters
	if err != nil {
		return fmt.Errorf("the query is malformed (%w); separate its parameters with &, and percent-encode their values", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if slices.Contains(known, name) || slices.Contains(unlisted, name) {
			continue
		}
		if len(known) == 0 {
			return fmt.Errorf("the parameter %+.32q is unknown; this route has no parameters", name)
		}
		return fmt.Errorf("the parameter %+.32q is unknown; the parameters are %s", name, strings.Join(known, ", "))
	}
	return nil
}

// Warn adds a warning for each unknown parameter to a response's headers. It omits the values, which may be secrets.
// The parameters in unlisted are accepted, but not suggested.
func Warn(h http.Header, query url.Values, known []string, unlisted ...string) {
	warnings := 0
	for _, name := range slices.Sorted(maps.Keys(query)) {
		accepted := slices.Contains(known, name) || slices.Contains(unlisted, name) || slices.Contains(fromSDKs, name)
		if accepted || warnings == maxWarnings {
			continue
		}
		warning := fmt.Sprintf("the unknown parameter %+.32q was ignored; the parameters are %s", name, strings.Join(known, ", "))
		h.Add(Header, warning)
		warnings++
	}
}
