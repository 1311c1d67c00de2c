package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Origins is the compiled client.allowed_origins.
type Origins []*regexp.Regexp

// globSyntax translates *, ?, {a,b}, [a-z] and [!a-z] after regexp.QuoteMeta.
var globSyntax = strings.NewReplacer(`\*`, `.*`, `\?`, `.`, `\{`, `(?:`, `\}`, `)`, `,`, `|`, `\[!`, `[^`, `\[`, `[`, `\]`, `]`)

// CompileOrigins compiles glob patterns, which ignore case.
func CompileOrigins(patterns []string) (Origins, error) {
	var list Origins
	for _, pattern := range patterns {
		compiled, err := regexp.Compile(`(?i)^(?:` + globSyntax.Replace(regexp.QuoteMeta(pattern)) + `)$`)
		if err != nil {
			return nil, fmt.Errorf("client.allowed_origins: %q is not a valid pattern; check its brackets", pattern)
		}
		list = append(list, compiled)
	}
	return list, nil
}

// Allows reports whether a request with this Origin header may connect. Clients other than browsers send none.
func (l Origins) Allows(origin string) bool {
	return origin == "" || slices.ContainsFunc(l, func(pattern *regexp.Regexp) bool { return pattern.MatchString(origin) })
}
