// Package importer converts the configuration of soketi and of Laravel applications to Innkeeper's.
package importer

import (
	"fmt"
	"regexp"
	"strings"
)

// Result is a converted configuration.
type Result struct {
	Document map[string]any // with the keys of Innkeeper's configuration file
	Notes    []string       // what could not be converted, and what the operator has to do
}

func (r *Result) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// set sets a key in a section of the document.
func (r *Result) set(section, key string, value any) {
	if r.Document[section] == nil {
		r.Document[section] = map[string]any{}
	}
	r.Document[section].(map[string]any)[key] = value
}

var notInID = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// addApp adds an app, with an unused ID that is derived from name.
func (r *Result) addApp(name string, pusher map[string]any) {
	base := strings.Trim(notInID.ReplaceAllString(name, "-"), "-")
	if base = base[:min(len(base), 56)]; base == "" {
		base = "app"
	}
	apps, _ := r.Document["apps"].([]any)
	taken := map[any]bool{}
	for _, app := range apps {
		taken[app.(map[string]any)["id"]] = true
	}
	id := base
	for n := 2; taken[id]; n++ {
		id = fmt.Sprintf("%s-%d", base, n)
	}
	r.Document["apps"] = append(apps, map[string]any{"id": id, "pusher": pusher})
}
