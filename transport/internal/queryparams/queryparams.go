// Package queryparams reports unknown query parameters on routes that cannot refuse them, because released clients may send some.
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

// Warn returns a warning for each unknown parameter, and adds it to a response's headers. It omits the values, which may be secrets.
// The parameters in unlisted are accepted, but not suggested.
func Warn(h http.Header, query url.Values, known []string, unlisted ...string) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		accepted := slices.Contains(known, name) || slices.Contains(unlisted, name)
		if accepted || len(warnings) == maxWarnings {
			continue
		}
		warning := fmt.Sprintf("the unknown parameter %+.32q was ignored; the parameters are %s", name, strings.Join(known, ", "))
		h.Add(Header, warning)
		warnings = append(warnings, warning)
	}
	return warnings
}
