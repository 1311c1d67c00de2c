package serve

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/node/config"
)

// settingFlags makes one flag of each setting that take accepts; base holds the defaults. The parser learns flags from the fields
// of a struct, so the struct is made from the list of settings, which stays the one source. Hidden flags are left out of --help.
func settingFlags(base config.Config, take func(path string) bool, hidden bool) kong.Plugins {
	var fields []reflect.StructField
	for i, s := range config.SettingsOver(base) {
		if !take(s.Path) {
			continue
		}
		help := s.Help
		if s.Default != "" {
			help += " Default: " + s.Default + "."
		}
		if s.Secret() {
			help += " Other users of this machine can see flags; prefer a file, named in $" + s.Env + config.FileSuffix + "."
		}
		section, _, _ := strings.Cut(s.Path, ".")
		tag := fmt.Sprintf("name:%q help:%q placeholder:%q group:%q", s.Path, help, strings.ToUpper(s.Kind), section)
		if hidden {
			tag += ` hidden:""`
		}
		fields = append(fields, reflect.StructField{
			Name: fmt.Sprintf("Setting%d", i),
			Type: reflect.TypeFor[*string](), // nil: not given
			Tag:  reflect.StructTag(tag),
		})
	}
	return kong.Plugins{reflect.New(reflect.StructOf(fields)).Interface()}
}

// given collects the settings that were given as flags: path → text.
func given(flags kong.Plugins) map[string]string {
	values := map[string]string{}
	for _, plugin := range flags {
		v := reflect.ValueOf(plugin).Elem()
		for i := range v.NumField() {
			if p := v.Field(i).Interface().(*string); p != nil {
				values[v.Type().Field(i).Tag.Get("name")] = *p
			}
		}
	}
	return values
}

// SettingGroups returns a help group for each section of the settings.
func SettingGroups() []kong.Group {
	var groups []kong.Group
	seen := map[string]bool{}
	for _, s := range config.Settings() {
		section, _, _ := strings.Cut(s.Path, ".")
		if !seen[section] {
			seen[section] = true
			groups = append(groups, kong.Group{
				Key:   section,
				Title: fmt.Sprintf("Settings of %s (also in the file, or as variables such as %s):", section, s.Env),
			})
		}
	}
	return groups
}
