package provision

import (
	"encoding/json"
	"maps"
	"slices"

	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
)

// Namespaces and rules have the keys that they have in the configuration file, and are checked as there.

// shownPart is a namespace or a rule as operators see it.
func shownPart(id string, about map[string]any, source string, createdMs, modifiedMs int64) map[string]any {
	about["id"], about["kept_in"] = id, source
	if createdMs != 0 {
		about["created"] = createdMs
	}
	if modifiedMs != 0 {
		about["modified"] = modifiedMs
	}
	return about
}

// settled removes the fields that only the API adds, so that an answer can be sent back as a request.
func settled(in map[string]any) map[string]any {
	for _, key := range []string{"kept_in", "created", "modified", "problem", "warning", "health"} {
		delete(in, key)
	}
	return in
}

// patch applies a JSON merge patch (RFC 7396).
func patch(doc, change map[string]any) map[string]any {
	if doc == nil {
		doc = map[string]any{}
	}
	for key, value := range change {
		switch value := value.(type) {
		case nil:
			delete(doc, key)
		case map[string]any:
			inner, _ := doc[key].(map[string]any)
			doc[key] = patch(inner, value)
		default:
			doc[key] = value
		}
	}
	return doc
}

// showFilePart shows a namespace or a rule of the configuration.
func showFilePart(p *Part) map[string]any {
	return shownPart(p.ID, maps.Clone(p.Shown), inFile, 0, 0)
}

func findPart(parts []Part, id string) *Part {
	for i := range parts {
		if parts[i].ID == id {
			return &parts[i]
		}
	}
	return nil
}

func fileNamespaces(file *App) []Part {
	if file == nil {
		return nil
	}
	return file.Namespaces
}

func (s *Service) listNamespaces(r *control.Request) (any, error) {
	file, app, _, err := s.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	list := []map[string]any{}
	if file != nil {
		for _, n := range file.Namespaces {
			list = append(list, showFilePart(&n))
		}
	}
	for i := range app.Namespaces {
		one, err := s.showNamespace(&app.Namespaces[i])
		if err != nil {
			return nil, err
		}
		list = append(list, one)
	}
	return control.Page(r, list, partID)
}

func (s *Service) showNamespace(n *auth.Namespace) (map[string]any, error) {
	p, err := s.c.Schema.KeptNamespace(*n)
	if err != nil {
		return nil, err
	}
	return shownPart(n.ID, p.Shown, inLog, n.CreatedMs, n.ModifiedMs), nil
}

func findNamespace(app *auth.App, id string) *auth.Namespace {
	for i := range app.Namespaces {
		if app.Namespaces[i].ID == id {
			return &app.Namespaces[i]
		}
	}
	return nil
}

// readNamespace validates a namespace and returns its record for the log.
func (s *Service) readNamespace(app string, in map[string]any) (auth.Namespace, error) {
	p, problems := s.c.Schema.Namespace(app, settled(in))
	if len(problems) > 0 {
		return auth.Namespace{}, control.Invalid(problems...)
	}
	record, err := json.Marshal(p.Record)
	return auth.Namespace{ID: p.ID, Config: record}, err
}

func (s *Service) createNamespace(r *control.Request) (any, error) {
	in, err := r.Map()
	if err != nil {
		return nil, err
	}
	n, err := s.readNamespace(r.Path("app"), in)
	if err != nil {
		return nil, err
	}
	n.CreatedMs = s.c.Clock.Now().UnixMilli()
	_, err = s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if findPart(fileNamespaces(file), n.ID) != nil || findNamespace(app, n.ID) != nil {
			return control.Conflict("namespace %q already exists; update it instead", n.ID)
		}
		if len(app.Namespaces) >= namespacesMax {
			return control.Conflict("the app has %d namespaces, which is the maximum; delete one", len(app.Namespaces))
		}
		app.Namespaces = append(app.Namespaces, n)
		return nil
	})
	if err != nil {
		return nil, err
	}
	out, err := s.showNamespace(&n)
	return control.Created(out), err
}

func (s *Service) getNamespace(r *control.Request) (any, error) {
	file, app, _, err := s.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	id := r.Path("namespace")
	if n := findPart(fileNamespaces(file), id); n != nil {
		return showFilePart(n), nil
	}
	if n := findNamespace(&app, id); n != nil {
		return s.showNamespace(n)
	}
	return nil, control.NotFound("namespace", id)
}

func (s *Service) updateNamespace(r *control.Request) (any, error) {
	change, err := r.Map()
	if err != nil {
		return nil, err
	}
	id := r.Path("namespace")
	if given, ok := change["id"]; ok && given != id {
		return nil, control.Invalid(control.Problem{Field: "id", Message: "cannot be changed; create another namespace"})
	}
	var out map[string]any
	_, err = s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if findPart(fileNamespaces(file), id) != nil {
			return readOnly("namespace", id)
		}
		n := findNamespace(app, id)
		if n == nil {
			return control.NotFound("namespace", id)
		}
		was, err := s.c.Schema.KeptNamespace(*n)
		if err != nil {
			return err
		}
		next, err := s.readNamespace(app.ID, patch(was.Record, change))
		if err != nil {
			return err
		}
		next.CreatedMs, next.ModifiedMs = n.CreatedMs, s.c.Clock.Now().UnixMilli()
		*n = next
		out, err = s.showNamespace(n)
		return err
	})
	return out, err
}

func (s *Service) deleteNamespace(r *control.Request) (any, error) {
	id := r.Path("namespace")
	_, err := s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if findPart(fileNamespaces(file), id) != nil {
			return readOnly("namespace", id)
		}
		if findNamespace(app, id) == nil {
			return control.NotFound("namespace", id)
		}
		app.Namespaces = slices.DeleteFunc(app.Namespaces, func(n auth.Namespace) bool { return n.ID == id })
		return nil
	})
	return control.NoContent, err
}
