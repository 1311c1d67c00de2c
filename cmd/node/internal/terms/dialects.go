package terms

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
)

// DialectApp is an app with the dialect sections that are in effect. A section in a file takes precedence over one that was set through
// the control API. An app that is not in a file has only its ID and those sections.
type DialectApp struct {
	config.App
	InFile, Disabled, Deleting bool
	// PublicConflict is config.PublicChannelsConflict of the app, including the namespaces and keys in the partition log.
	PublicConflict string
}

// DialectApps combines the apps of the configuration with those in the partition log. It omits the sections that it cannot decode, and
// reports them in the error.
func DialectApps(file []config.App, stored map[string]auth.App) (apps []DialectApp, err error) {
	positions := make(map[string]int, len(file))
	for i, app := range file {
		apps, positions[app.ID] = append(apps, DialectApp{App: app, InFile: true}), i
	}
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		i, inFile := positions[id]
		if !inFile {
			i, apps = len(apps), append(apps, DialectApp{App: config.App{ID: id}})
		}
		app := &apps[i]
		app.Disabled, app.Deleting = stored[id].Disabled, stored[id].Deleting
		for name, record := range stored[id].Dialects {
			if !app.HasDialect(name) {
				err = errors.Join(err, setDialect(&app.App, name, record))
			}
		}
	}
	for i := range apps {
		if app := &apps[i]; app.Pusher != nil {
			app.PublicConflict = config.PublicChannelsConflict(new(withStoredParts(app.App, stored[app.ID])))
		}
	}
	return apps, err
}

// DialectAppOf is DialectApps for one app. stored is empty if the partition log does not have the app.
func DialectAppOf(file AppIndex, id string, stored auth.App) (DialectApp, error) {
	apps, err := DialectApps(file.Only(id), map[string]auth.App{id: stored})
	return apps[0], err
}

// PusherAppOf is DialectAppOf for a caller that needs only the Pusher section. It omits a section that cannot be decoded, which is not served.
func PusherAppOf(file AppIndex, id string, stored auth.App) DialectApp {
	section, ok := stored.Dialects["pusher"]
	if stored.Dialects = nil; ok {
		stored.Dialects = map[string]json.RawMessage{"pusher": section}
	}
	app, _ := DialectAppOf(file, id, stored)
	return app
}

// withStoredParts adds the names of the namespaces, and the valid keys, that were created through the control API.
func withStoredParts(app config.App, stored auth.App) config.App {
	app.Namespaces, app.Keys = slices.Clip(app.Namespaces), slices.Clip(app.Keys)
	for _, n := range stored.Namespaces {
		app.Namespaces = append(app.Namespaces, config.Namespace{ID: n.ID})
	}
	for _, k := range stored.Keys {
		key := config.Key{Key: app.ID + "." + k.ID + ":" + k.Secret}
		if !k.Revoked && json.Unmarshal([]byte(k.Capability), &key.Capability) == nil {
			app.Keys = append(app.Keys, key)
		}
	}
	return app
}

// Conflict implements provision.Schema.
func (s Schema) Conflict(app *auth.App) *control.Problem {
	merged, _ := DialectAppOf(s.Apps, app.ID, *app) // A section that cannot be decoded is not served.
	if conflict := merged.PublicConflict; conflict != "" {
		return &control.Problem{Field: "pusher.public_channels", Message: conflict}
	}
	return nil
}

func setDialect(app *config.App, name string, record json.RawMessage) error {
	var section map[string]any
	if err := json.Unmarshal(record, &section); err != nil {
		return fmt.Errorf("app %s: %s: %w", app.ID, name, err)
	}
	next := *app
	if problems := next.SetDialect(name, section); len(problems) > 0 {
		return fmt.Errorf("app %s: %s: %s", app.ID, name, problems[0])
	}
	*app = next
	return nil
}

// DialectSchema validates the dialect sections that operators set through the control API. It implements provision.DialectSchema.
type DialectSchema struct {
	File     AppIndex
	Stored   func(id string) (auth.App, bool)
	InEffect *DialectIndex
	Features protocol.Gate
}

// Names lists the dialects.
func (DialectSchema) Names() []string { return config.Dialects() }

// InFile returns the section that the configuration defines, without its secrets, or nil.
func (s DialectSchema) InFile(app, name string) map[string]any {
	if inFile := s.File[app]; inFile != nil {
		return inFile.ShowDialect(name)
	}
	return nil
}

// Show returns a stored section without its secrets.
func (DialectSchema) Show(name string, record json.RawMessage) (map[string]any, error) {
	var app config.App
	err := setDialect(&app, name, record)
	return app.ShowDialect(name), err
}

// Check validates a section, including conflicts with the other apps.
func (s DialectSchema) Check(id, name string, section map[string]any) []control.Problem {
	stored, _ := s.Stored(id)
	merged, _ := DialectAppOf(s.File, id, stored) // A section that cannot be decoded is not served, so it conflicts with nothing.
	app := withStoredParts(merged.App, stored)
	if problems := app.SetDialect(name, section); len(problems) > 0 {
		return Problems(problems)
	}
	if err := CheckDialectFeatures(&app, s.Features); err != nil {
		return []control.Problem{{Message: err.Error()}}
	}
	return Problems(config.CheckDialect(app, s.InEffect.Rivals(app), name))
}

// CheckDialectFeatures refuses settings that an older member cannot decode, because it would stop serving the whole section.
func CheckDialectFeatures(app *config.App, features protocol.Gate) error {
	switch {
	case app.Pusher != nil && app.Pusher.RequirePong != nil:
		return features.Check(protocol.PongSetting).Err()
	case app.HasPreviousSecrets():
		return features.Check(protocol.PreviousSecrets).Err()
	}
	return nil
}
