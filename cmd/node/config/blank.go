package config

import (
	"strings"

	"github.com/knadh/koanf/v2"
)

// guards are settings that protect something, and what happens without them. A variable that is not set leaves an empty text behind in
// shells and Compose files, and must not turn the protection off: none is written as such, in the file.
var guards = map[string]string{
	"admin.tokens":                  "the admin address would not accept the configured tokens",
	"admin.anonymous":               "the admin address would show metrics",
	"cluster.secrets":               "every node could join the cluster",
	"node.admin_tls.client_ca_file": "the admin address would ask for no certificate",
	"apps[].rules[].target.secrets": "requests would not be signed",
}

// blank says why a value that came from an empty text is refused; "" if it is not.
func blank(path string, v any) string {
	switch v := v.(type) {
	case string:
		if strings.TrimSpace(v) != "" {
			return ""
		}
	case []any:
		if len(v) > 0 {
			return ""
		}
	}
	return guards[withoutIndexes(path)]
}

// tokensBelow reports whether admin.tokens has a value that a variable or flag replaces. Without one, an empty variable has always meant no
// tokens, and nodes have to start with it.
func (o overrides) tokensBelow(k *koanf.Koanf) bool {
	switch v := k.Get("admin.tokens").(type) {
	case nil:
		return len(o.base.Admin.Tokens) > 0
	case []any:
		return len(v) > 0
	default:
		return true
	}
}
