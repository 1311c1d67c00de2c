// Package importer converts the configuration of soketi and of Laravel applications to Innkeeper's.
package importer

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// Result is a converted configuration.
type Result struct {
	Document map[string]any // with the keys of Innkeeper's configuration file
	Notes    []string       // what could not be converted, and what the operator has to do

	problems []error
}

func (r *Result) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.Notes, text) { // apps share the global settings
		r.Notes = append(r.Notes, text)
	}
}

// fail records an invalid value. The conversion goes on, so that all of them are reported together.
func (r *Result) fail(format string, args ...any) {
	r.problems = append(r.problems, fmt.Errorf(format, args...))
}

func (r *Result) finish() (Result, error) {
	if len(r.problems) > 0 {
		return Result{}, errors.Join(r.problems...)
	}
	return *r, nil
}

// set sets a key in a section of the document.
func (r *Result) set(section, key string, value any) {
	if r.Document[section] == nil {
		r.Document[section] = map[string]any{}
	}
	r.Document[section].(map[string]any)[key] = value
}

var (
	notInID = regexp.MustCompile(`[^A-Za-z0-9_-]+`)
	accents = regexp.MustCompile(`\p{Mn}+`)
)

// addApp adds an app, with an unused ID that is derived from name.
func (r *Result) addApp(name string, pusher, limits map[string]any) {
	base := strings.Trim(notInID.ReplaceAllString(accents.ReplaceAllString(norm.NFD.String(name), ""), "-"), "-")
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
	app := map[string]any{"id": id, "pusher": pusher}
	if len(limits) > 0 {
		app["limits"] = limits
	}
	r.Document["apps"] = append(apps, app)
}
