package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/web/redact"
)

type shownDialect struct {
	ID       string            `json:"id"`
	KeptIn   definition.Origin `json:"kept_in"`
	Settings map[string]any    `json:"settings"`
}

// show returns nil if the app does not have the dialect.
func (d dialectOps) show(app *definition.App, name string) (*shownDialect, error) {
	origin := app.DialectOrigin(name)
	if origin == "" {
		return nil, nil
	}
	shown := &shownDialect{name, origin, app.Dialects.ShowDialect(name)}
	if !app.Dialects.HasDialect(name) {
		return shown, fmt.Errorf("the %s settings of app %s cannot be read; innkeeper status shows the reason", name, app.ID)
	}
	return shown, nil
}

func (d dialectOps) list(r *control.Request, app *definition.App) (any, error) {
	list := []*shownDialect{}
	for _, name := range config.Dialects() {
		one, err := d.show(app, name)
		if err != nil {
			return nil, err
		}
		if one != nil {
			list = append(list, one)
		}
	}
	return control.Page(r, list, func(one *shownDialect) string { return one.ID })
}

func (d dialectOps) get(r *control.Request, app *definition.App) (any, error) {
	one, err := d.show(app, r.Path("dialect"))
	if one == nil {
		return nil, control.NotFound("dialect", r.Path("dialect"))
	}
	return one, err
}

func (d dialectOps) set(r *control.Request) (any, error) {
	return d.write(r, func(_ json.RawMessage, given map[string]any) (map[string]any, error) { return given, nil })
}

func (d dialectOps) update(r *control.Request) (any, error) {
	return d.write(r, func(stored json.RawMessage, given map[string]any) (map[string]any, error) {
		if stored == nil {
			return nil, control.NotFound("dialect", r.Path("dialect"))
		}
		section, err := definition.Record(stored)
		return patch(section, given), err
	})
}

// write stores the section that next derives from the stored one and the request body.
func (d dialectOps) write(r *control.Request, next func(stored json.RawMessage, given map[string]any) (map[string]any, error)) (any, error) {
	name := r.Path("dialect")
	if !slices.Contains(config.Dialects(), name) {
		return nil, control.NotFound("dialect", name)
	}
	given, err := r.Map()
	if err != nil {
		return nil, err
	}
	c, err := d.change(r.Context(), r.Path("app"), func(app *definition.App) error {
		if app.DialectOrigin(name) == definition.FromFile {
			return readOnly("dialect", name)
		}
		section, err := next(app.Row.Dialects[name], given)
		if err != nil {
			return err
		}
		if containsRedacted(section) {
			return control.Invalid(control.Problem{Message: "a value is the placeholder of a hidden secret; send the secret itself, or use PATCH to keep it"})
		}
		proposed := app.Config()
		proposed.Rules = cmp.Or(app.File, &config.App{}).Rules // a stored rule may replace that of a webhook
		problems := proposed.SetDialect(name, section)
		if len(problems) == 0 {
			problems = config.CheckDialect(proposed, nil, name)
		}
		if len(problems) > 0 {
			return Invalid(problems)
		}
		if app.Row.Dialects == nil {
			app.Row.Dialects = map[string]json.RawMessage{}
		}
		app.Row.Dialects[name], err = json.Marshal(section)
		return err
	})
	if err != nil {
		return nil, err
	}
	return d.show(c.After, name)
}

// containsRedacted detects a response that was sent back as a request, which would turn the well-known placeholder into a secret.
func containsRedacted(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(v)), containsRedacted)
	case []any:
		return slices.ContainsFunc(v, containsRedacted)
	}
	return v == redact.Hidden
}

func (d dialectOps) remove(r *control.Request) (any, error) {
	name := r.Path("dialect")
	_, err := d.change(r.Context(), r.Path("app"), func(app *definition.App) error {
		if app.DialectOrigin(name) == definition.FromFile {
			return readOnly("dialect", name)
		}
		if _, ok := app.Row.Dialects[name]; !ok {
			return control.NotFound("dialect", name)
		}
		delete(app.Row.Dialects, name)
		return nil
	})
	return control.NoContent, err
}
