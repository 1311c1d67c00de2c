package audit

import (
	"path"
	"slices"
	"strings"

	"innkeeper/transport/control"
)

// routine has the patterns of the changes that a program makes for each customer or user. A route that is not listed is important, so a
// new one is safe by default.
var routine = []string{
	"POST /v1/accounts", "POST /v1/accounts/*/apps", "POST /v1/accounts/*/tokens",
	"PATCH /v1/accounts/*/limits", "PATCH /v1/apps/*/limits",
	"POST /v1/apps/*/keys", "PATCH /v1/apps/*/keys/*",
	"POST /v1/apps/*/namespaces", "PATCH /v1/apps/*/namespaces/*",
	"POST /v1/apps/*/rules", "PATCH /v1/apps/*/rules/*", "POST /v1/apps/*/rules/*/test", "POST /v1/apps/*/rules/*/retry",
	"PUT /v1/apps/*/dialects/*", "PATCH /v1/apps/*/dialects/*",
	"PUT /v1/apps/*/blocks/*", "DELETE /v1/apps/*/blocks/*",
	"POST /connections/*/end", "POST " + control.ConsolePath + "/publish",
}

// important reports whether the Change of an entry is one that routine changes must never displace, such as a backup or a deletion.
func important(change string) bool {
	request, _, _ := strings.Cut(change, "?")
	return !slices.ContainsFunc(routine, func(pattern string) bool {
		matches, _ := path.Match(pattern, request) // the patterns are valid
		return matches
	})
}
