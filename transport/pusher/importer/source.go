package importer

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Source is a file to import: JSON, a .env file or a Compose file.
type Source struct {
	Text string
	// Environ and ReadFile resolve what a Compose file refers to. ReadFile reads a path relative to that file, and may be nil.
	Environ  []string
	ReadFile func(path string) (string, error)
}

// setting is one value of the source.
type setting struct {
	name  string // as the source writes it
	value string
	used  bool // it was converted or explained
}

// settings holds values by a key that ignores letter case. It records which were read, so that the others can be reported.
type settings map[string]*setting

// newSettings returns variables as settings. Of names that differ only in case, the one in upper case wins.
func newSettings(vars map[string]string) settings {
	s := settings{}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(vars))) {
		s[strings.ToLower(name)] = &setting{name: name, value: vars[name]}
	}
	return s
}

// peek returns a value without marking it as used.
func (s settings) peek(key string) string {
	if found := s[strings.ToLower(key)]; found != nil {
		return found.value
	}
	return ""
}

// use returns a setting and marks it as used. An absent one has the key as its name, and no value.
func (s settings) use(key string) *setting {
	found := s[strings.ToLower(key)]
	if found == nil {
		found = &setting{name: key}
	}
	found.used = true
	return found
}

// get returns a value and marks it as used.
func (s settings) get(key string) string { return s.use(key).value }

// section returns the settings below a dotted path.
func (s settings) section(path string) settings {
	inner, prefix := settings{}, strings.ToLower(path)+"."
	for key, value := range s {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			inner[rest] = value
		}
	}
	return inner
}

// list returns the elements of an array. An element that is not an object has its value under the empty key.
func (s settings) list(path string) (list []settings) {
	byIndex := map[int]settings{}
	for key, value := range s.section(path) {
		index, rest, _ := strings.Cut(key, ".")
		if i, err := strconv.Atoi(index); err == nil {
			if byIndex[i] == nil {
				byIndex[i] = settings{}
			}
			byIndex[i][rest] = value
		}
	}
	for _, i := range slices.Sorted(maps.Keys(byIndex)) {
		list = append(list, byIndex[i])
	}
	return list
}

// explanation says why the settings with one of some prefixes are not converted.
type explanation struct {
	prefixes string // separated by spaces
	reason   string
}

const unknownReason = "not a setting that the importer knows"

// explain returns the index of the first explanation for a key, or -1.
func explain(explanations []explanation, key string) int {
	return slices.IndexFunc(explanations, func(e explanation) bool {
		return slices.ContainsFunc(strings.Split(strings.ToLower(e.prefixes), " "), func(p string) bool { return strings.HasPrefix(key, p) })
	})
}

// reportUnused names every unused setting that has a value in a note, with the first explanation that matches. Notes never contain the
// values, which may be secrets.
func (r *Result) reportUnused(s settings, explanations []explanation) {
	byReason := make([][]string, len(explanations))
	for key, found := range s {
		if i := explain(explanations, key); i >= 0 && !found.used && found.value != "" {
			byReason[i], found.used = append(byReason[i], found.name), true
		}
	}
	for i, list := range byReason {
		if slices.Sort(list); len(list) > 0 {
			r.note("Not converted: %s (%s).", strings.Join(slices.Compact(list), ", "), explanations[i].reason)
		}
	}
}
