package configfile

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// v6Sections and v6Names are the top-level objects and the variable names of v6.
var v6Sections, v6Names = func() (sections, names map[string]bool) {
	sections, names = map[string]bool{}, map[string]bool{}
	for path := range known {
		if section, _, nested := strings.Cut(path, "."); nested {
			sections[section] = true
		}
		names[toVariable.Replace(path)] = true
	}
	return sections, names
}()

// v6Access matches the v6 options that decide who may connect, subscribe or call the API.
var v6Access = regexp.MustCompile(`^(client_(token|subscription_token|proxy)|http_api|channel_(namespaces|without_namespace))(_|$)`)

// isV5 reports whether a configuration has the flat layout of v5. In a mixed file, the version with more top-level keys wins. There is one
// exception: if Centrifugo 6 accepts the file, a stale key such as client_insecure must not come back into effect or replace a v6 option.
func isV5(doc map[string]any, env variables) bool {
	var flatKeys, sections int
	var invalidInV6, insecure, flatVariables bool
	for key, value := range doc {
		switch _, isObject := value.(map[string]any); {
		case v6Sections[key] && isObject:
			sections++
		case known[key] == nil && (v5Keys[key] != "" || key == "engine" || slices.Contains(v5Switches, key)):
			flatKeys++
			invalidInV6 = invalidInV6 || (v6Sections[key] || key == "engine") && value != nil && !isObject
			insecure = insecure || strings.Contains(key, "insecure") && isSet(value)
		}
	}
	var v6Options []string
	for name := range env.values {
		if v6Names[name] && v5Keys[name] == "" {
			v6Options = append(v6Options, name)
		}
		flatVariables = flatVariables || !v6Names[name] && v5Keys[name] != "" || slices.Contains(v5Switches, name)
	}
	if sections == 0 {
		return flatKeys > 0 || flatVariables && len(v6Options) == 0
	}
	if flatKeys <= sections+len(v6Options) {
		return false
	}
	for path := range known {
		if strings.Contains(path, ".") && get(doc, path) != nil {
			v6Options = append(v6Options, toVariable.Replace(path))
		}
	}
	return invalidInV6 || len(v6Options) == 0 || !insecure && !slices.ContainsFunc(v6Options, v6Access.MatchString)
}

// dropV6Sections removes the sections of v6 from a v5 file, as Centrifugo 5 ignores them.
func (c *conversion) dropV6Sections(file map[string]any) {
	for _, key := range slices.Sorted(maps.Keys(file)) {
		if _, isObject := file[key].(map[string]any); isObject && v6Sections[key] {
			c.warn(key, "is ignored, because it is a section of v6, and most options have the flat names of v5")
			delete(file, key)
		}
	}
}
