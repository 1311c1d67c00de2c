package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"innkeeper/transport/centrifugo/settings"
)

// dialect describes the section of an app that enables and configures one client protocol.
type dialect struct {
	name    string                    // the key of the section in App
	check   func(checker)             // validates the section in all apps, including conflicts between apps
	show    func(*App) map[string]any // the section without its secrets
	summary func(*App) string
}

var dialects = []dialect{
	{"centrifugo", checker.centrifugo, showCentrifugo, summarizeCentrifugo},
	{"pusher", checker.pusher, showPusher, summarizePusher},
}

// Dialects lists the client protocols that have a section in App.
func Dialects() (names []string) {
	for _, d := range dialects {
		names = append(names, d.name)
	}
	return names
}

// sectionFields has the index of the field of App for each of its keys.
var sectionFields = func() map[string][]int {
	fields := map[string][]int{}
	for f := range reflect.TypeFor[App]().Fields() {
		fields[f.Tag.Get("koanf")] = f.Index
	}
	return fields
}()

// section returns the field of a dialect's section. It is invalid for an unknown name.
func (a *App) section(name string) reflect.Value {
	if !slices.Contains(Dialects(), name) {
		return reflect.Value{}
	}
	return reflect.ValueOf(a).Elem().FieldByIndex(sectionFields[name])
}

// HasDialect reports whether the app has the section of a dialect.
func (a *App) HasDialect(name string) bool {
	section := a.section(name)
	return section.IsValid() && !section.IsZero()
}

// HasDialects reports whether the app has the section of any dialect.
func (a *App) HasDialects() bool { return slices.ContainsFunc(Dialects(), a.HasDialect) }

// ShowDialect returns a dialect's section without its secrets, or nil if the app does not have it.
func (a *App) ShowDialect(name string) map[string]any {
	if !a.HasDialect(name) {
		return nil
	}
	return dialects[slices.Index(Dialects(), name)].show(a)
}

// SetDialect decodes a dialect's section into the app, without validating the values.
func (a *App) SetDialect(name string, section map[string]any) []Problem {
	if !a.section(name).IsValid() {
		return []Problem{{Key: name, Text: "is not a dialect; it must be " + or(Dialects())}}
	}
	decoded, ps := decodeApps([]any{map[string]any{"id": a.ID, name: section}})
	a.section(name).Set(decoded[0].section(name))
	return problemsBelow(ps.list, "apps[0]."+name)
}

// CheckDialect validates a dialect's section of app, including conflicts with the sections of the other apps.
func CheckDialect(app App, others []App, name string) []Problem {
	ps := &problems{}
	checker{problems: ps, cfg: &Config{Apps: append(slices.Clip(others), app)}}.dialects()
	return problemsBelow(ps.list, fmt.Sprintf("apps[%d].%s", len(others), name))
}

// DialectClaims returns the keys and routes in an app's dialect sections that no other app may have. CheckDialect finds conflicts only with
// apps that share one of them.
func DialectClaims(app App) (claims []string) {
	if app.Pusher != nil {
		claims = append(claims, "pusher key "+app.Pusher.Key)
	}
	if app.Centrifugo == nil {
		return claims
	}
	s, _ := settings.Parse(app.Centrifugo) // CheckDialect reports the problems
	for _, route := range centrifugoRoutes(s) {
		claims = append(claims, "centrifugo route "+route)
	}
	for _, key := range []string{s.GRPCAPI.Key, s.GRPCAPI.PreviousKey} {
		if key != "" {
			claims = append(claims, "centrifugo grpc key "+key)
		}
	}
	return claims
}

// problemsBelow selects the problems of a section, and makes their keys relative to it.
func problemsBelow(all []Problem, section string) (list []Problem) {
	for _, p := range all {
		if p.Key == section || isUnder(p.Key, section) {
			p.Key = strings.TrimPrefix(p.Key[len(section):], ".")
			list = append(list, p)
		}
	}
	return list
}

func (c checker) dialects() {
	for _, d := range dialects {
		d.check(c)
	}
}

// dialectParts moves the sections of dialects from the app into parts of their own.
func (a *App) dialectParts() (list []part) {
	for _, d := range dialects {
		if section := a.section(d.name); !section.IsZero() {
			list = append(list, part{"dialect " + d.name, d.summary(a), dialectSection{section.Interface()}})
			section.SetZero()
		}
	}
	return list
}

// dialectSection is the value of a dialect's part. It has no keys, so that descriptions of changes reveal nothing of it.
type dialectSection struct{ Value any }

// freeForm stores a value of a section whose keys another package defines.
func (d decoder) freeForm(path string, v any, out reflect.Value) {
	switch v.(type) {
	case map[string]any:
		var m map[string]any
		d.mapping(path, v, reflect.ValueOf(&m).Elem())
		v = m
	case []any:
		var list []any
		d.items(path, v, reflect.ValueOf(&list).Elem())
		v = list
	}
	out.Set(reflect.ValueOf(v))
}
