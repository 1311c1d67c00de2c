// Package capability implements the caps and allow claims, which grant operations on channels in addition to the namespace options.
package capability

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Ops is a set of operations on a channel.
type Ops uint8

// The operations.
const (
	Subscribe Ops = 1 << iota
	Publish
	Presence
	History
)

var opNames = map[string]Ops{"sub": Subscribe, "pub": Publish, "prs": Presence, "hst": History}

// ParseOps converts an allow list. Unknown names grant nothing.
func ParseOps(names []string) (ops Ops) {
	for _, name := range names {
		ops |= opNames[name]
	}
	return ops
}

// Rule is one element of a caps claim.
type Rule struct {
	Channels []string `json:"channels"`
	Match    string   `json:"match"` // "", "wildcard" or "regex"
	Allow    []string `json:"allow"`
}

// Set is a compiled caps claim. The zero value grants nothing.
type Set []rule

type rule struct {
	channels []string
	patterns []*regexp.Regexp
	wildcard bool
	ops      Ops
}

// Compile validates rules.
func Compile(rules []Rule) (Set, error) {
	var set Set
	for _, r := range rules {
		compiled := rule{ops: ParseOps(r.Allow), wildcard: r.Match == "wildcard"}
		switch r.Match {
		case "", "wildcard":
			compiled.channels = r.Channels
		case "regex":
			for _, expression := range r.Channels {
				pattern, err := regexp.Compile(expression)
				if err != nil {
					return nil, fmt.Errorf("caps: %w", err)
				}
				compiled.patterns = append(compiled.patterns, pattern)
			}
		default:
			return nil, fmt.Errorf("caps: match is %q; use wildcard or regex, or omit it", r.Match)
		}
		set = append(set, compiled)
	}
	return set, nil
}

// Ops returns the operations of the first rule that matches the channel. Later rules are not consulted.
func (s Set) Ops(channel string) Ops {
	for i := range s {
		if s[i].matches(channel) {
			return s[i].ops
		}
	}
	return 0
}

func (r *rule) matches(channel string) bool {
	if r.wildcard {
		return slices.ContainsFunc(r.channels, func(pattern string) bool { return matchWildcard(pattern, channel) })
	}
	return slices.Contains(r.channels, channel) ||
		slices.ContainsFunc(r.patterns, func(pattern *regexp.Regexp) bool { return pattern.MatchString(channel) })
}

// matchWildcard reports whether name matches a pattern in which * stands for any text.
func matchWildcard(pattern, name string) bool {
	prefix, pattern, found := strings.Cut(pattern, "*")
	if !found {
		return prefix == name
	}
	name, found = strings.CutPrefix(name, prefix)
	for found {
		part, rest, more := strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		_, name, found = strings.Cut(name, part)
		pattern = rest
	}
	return false
}
