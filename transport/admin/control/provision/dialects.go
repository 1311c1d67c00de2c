package provision

import (
	"encoding/json"
	"maps"
	"slices"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
	"innkeeper/transport/web/redact"
)

// DialectSchema knows the sections of an app that enable further client protocols.
type DialectSchema interface {
	Names() []string
	// InFile returns the section that the configuration defines, without its secrets, or nil.
	InFile(app, name string) map[string]any
	// Show returns a stored section without its secrets.
	Show(name string, record json.RawMessage) (map[string]any, error)
	Check(app, name string, section map[string]any) []control.Problem
}

// DialectOps returns the operations on dialect sections.
func (s *Service) DialectOps(schema DialectSchema) map[string]control.Op {
	d := dialectOps{s, schema}
	return map[string]control.Op{"listDialects": d.list, "getDialect": d.get, "deleteDialect": d.remove,
		"setDialect": acceptingResponses(d.set, d.fromResponse), "updateDialect": acceptingResponses(d.update, d.fromResponse)}
}

type dialectOps struct {
	*Service
	schema DialectSchema
}

type shownDialect struct {
	ID       string         `json:"id"`
	KeptIn   string         `json:"kept_in"`
	Settings map[string]any `json:"settings"`
}

// show returns nil if the app does not have the dialect.
func (d dialectOps) show(app *auth.App, name string) (*shownDialect, error) {
	if section := d.schema.InFile(app.ID, name); section != nil {
		return &shownDialect{name, inFile, section}, nil
	}
	record, ok := app.Dialects[name]
	if !ok {
		return nil, nil
	}
	section, err := d.schema.Show(name, record)
	return &shownDialect{name, inLog, section}, err
}

func (d dialectOps) list(r *control.Request) (any, error) {
	_, app, _, err := d.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	list := []*shownDialect{}
	for _, name := range d.schema.Names() {
		one, err := d.show(&app, name)
		if err != nil {
			return nil, err
		}
		if one != nil {
			list = append(list, one)
		}
	}
	return control.Page(r, list, func(one *shownDialect) string { return one.ID })
}

func (d dialectOps) get(r *control.Request) (any, error) {
	_, app, _, err := d.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	one, err := d.show(&app, r.Path("dialect"))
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
		section, err := decodeMap(stored)
		return patch(section, given), err
	})
}

// write stores the section that next derives from the stored one and the request body.
func (d dialectOps) write(r *control.Request, next func(stored json.RawMessage, given map[string]any) (map[string]any, error)) (any, error) {
	name := r.Path("dialect")
	if !slices.Contains(d.schema.Names(), name) {
		return nil, control.NotFound("dialect", name)
	}
	given, err := r.Map()
	if err != nil {
		return nil, err
	}
	app, err := d.change(r.Context(), r.Path("app"), func(_ *App, app *auth.App) error {
		if d.schema.InFile(app.ID, name) != nil {
			return readOnly("dialect", name)
		}
		section, err := next(app.Dialects[name], given)
		if err != nil {
			return err
		}
		if containsRedacted(section) {
			return control.Invalid(control.Problem{Message: "a value is the placeholder of a hidden secret; send the secret itself, or use PATCH to keep it"})
		}
		if problems := d.schema.Check(app.ID, name, section); len(problems) > 0 {
			return control.Invalid(problems...)
		}
		if err := d.c.Features.Require(r.Context(), protocol.DialectSettings); err != nil {
			return err
		}
		if app.Dialects == nil {
			app.Dialects = map[string]json.RawMessage{}
		}
		app.Dialects[name], err = json.Marshal(section)
		return err
	})
	if err != nil {
		return nil, err
	}
	return d.show(&app, name)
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
	_, err := d.change(r.Context(), r.Path("app"), func(_ *App, app *auth.App) error {
		if d.schema.InFile(app.ID, name) != nil {
			return readOnly("dialect", name)
		}
		if _, ok := app.Dialects[name]; !ok {
			return control.NotFound("dialect", name)
		}
		delete(app.Dialects, name)
		return nil
	})
	return control.NoContent, err
}
