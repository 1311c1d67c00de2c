package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/control"
	"innkeeper/transport/web/redact"
)

type shownDialect struct {
	ID       string            `json:"id"`
	KeptIn   definition.Origin `json:"kept_in"`
	Settings map[string]any    `json:"settings"`
}

func showDialect(app *definition.App, name string) shownDialect {
	return shownDialect{name, app.Origin(definition.KindDialect, name), app.Dialects.ShowDialect(name)}
}

// showDialectTo is showDialect that hides the paths of webhooks and proxies below the admin role.
func showDialectTo(r *control.Request, app *definition.App, name string) shownDialect {
	shown := showDialect(app, name)
	if r.Role < control.Admin {
		hidePaths(shown.Settings)
	}
	return shown
}

func hidePaths(section any) {
	switch section := section.(type) {
	case []any:
		for _, item := range section {
			hidePaths(item)
		}
	case map[string]any:
		for key, value := range section {
			if url, isText := value.(string); isText && (key == "url" || strings.HasSuffix(key, "endpoint")) {
				section[key] = redact.WithoutPath(url)
			}
			hidePaths(value)
		}
	}
}

// checkReadable fails for a stored section that is not served.
func checkReadable(app *definition.App, name string) error {
	if !app.Dialects.HasDialect(name) {
		return fmt.Errorf("the %s settings of app %s cannot be read; innkeeper status shows the reason", name, app.ID)
	}
	return nil
}

func (d dialectOps) list(r *control.Request, app *definition.App) (any, error) {
	list := []shownDialect{}
	for _, name := range config.Dialects() {
		if app.Origin(d.kind, name) == "" {
			continue
		}
		if err := checkReadable(app, name); err != nil {
			return nil, err
		}
		list = append(list, showDialectTo(r, app, name))
	}
	return control.Page(r, list, func(one shownDialect) string { return one.ID })
}

func (d dialectOps) get(r *control.Request, app *definition.App) (any, error) {
	name := r.Path("dialect")
	if app.Origin(d.kind, name) == "" {
		return nil, control.NotFound("dialect", name)
	}
	return showDialectTo(r, app, name), checkReadable(app, name)
}

func (d dialectOps) set(r *control.Request, section map[string]any) (any, error) {
	name := r.Path("dialect")
	if !slices.Contains(config.Dialects(), name) {
		return nil, control.NotFound("dialect", name)
	}
	return d.save(r, name, func(app *definition.App) error { return setSection(app, name, section) })
}

func (d dialectOps) update(r *control.Request, change map[string]any) (any, error) {
	return d.edit(r, func(app *definition.App) error {
		section, err := definition.Record(app.Row.Dialects[r.Path("dialect")])
		return cmp.Or(err, setSection(app, r.Path("dialect"), patch(section, change)))
	})
}

// setSection validates a section, and puts it into the row of a draft.
func setSection(app *definition.App, name string, section map[string]any) (err error) {
	if app.Origin(definition.KindDialect, name) == definition.FromFile {
		return readOnly("dialect", name)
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
