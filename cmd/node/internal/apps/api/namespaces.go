package api

import (
	"cmp"
	"encoding/json"
	"slices"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
)

// Namespaces and rules have the keys that they have in the configuration file, and are checked as there.

// shownPart is a namespace or a rule as operators see it.
func shownPart(id string, about map[string]any, source definition.Origin, createdMs, modifiedMs int64) map[string]any {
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
	return without(in, "kept_in", "created", "modified", "problem", "warning", "health")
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

func (s namespaceOps) listNamespaces(r *control.Request, app *definition.App) (any, error) {
	list := []map[string]any{}
	for _, n := range app.Namespaces {
		list = append(list, showNamespace(&n))
	}
	return control.Page(r, list, partID)
}

func showNamespace(n *definition.Namespace) map[string]any {
	about := config.Document(n.Namespace)
	if n.Row == nil {
		return shownPart(n.ID, about, definition.FromFile, 0, 0)
	}
	if n.Err != nil {
		about["problem"] = n.Err.Error()
	}
	return shownPart(n.ID, about, definition.FromAPI, n.Row.CreatedMs, n.Row.ModifiedMs)
}

// changeNamespace edits a stored namespace.
func (s namespaceOps) changeNamespace(r *control.Request, edit func(*auth.App, *definition.Namespace) error) (definition.Change, error) {
	return s.change(r.Context(), r.Path("app"), func(app *definition.App) error {
		n := app.Namespace(r.Path("namespace"))
		if n == nil {
			return control.NotFound("namespace", r.Path("namespace"))
		}
		if n.Row == nil {
			return readOnly("namespace", n.ID)
		}
		return edit(app.Row, n)
	})
}

// readNamespace validates a namespace and returns its record for the log.
func (s namespaceOps) readNamespace(app string, in map[string]any) (auth.Namespace, error) {
	p, problems := config.ReadNamespace(config.App{ID: app}, settled(in))
	if len(problems) > 0 {
		return auth.Namespace{}, Invalid(problems)
	}
	record, err := json.Marshal(config.Record(p))
	return auth.Namespace{ID: p.ID, Config: record}, err
}

func (s namespaceOps) createNamespace(r *control.Request, in map[string]any) (any, error) {
	n, err := s.readNamespace(r.Path("app"), in)
	if err != nil {
		return nil, err
	}
	n.CreatedMs = s.c.Clock.Now().UnixMilli()
	kept := s.c.KeptLimits(r.Path("app"), n.ID)
	c, err := s.change(r.Context(), r.Path("app"), func(app *definition.App) error {
		if app.Namespace(n.ID) != nil {
			return control.Conflict("namespace %q already exists; update it instead", n.ID)
		}
		if len(app.Row.Namespaces) >= namespacesMax {
			return control.Conflict("the app has %d namespaces, which is the maximum; delete one", len(app.Row.Namespaces))
		}
		app.Row.Namespaces = append(app.Row.Namespaces, n)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return control.Created(s.showChanged(c, n.ID, kept)), nil
}

func (s namespaceOps) getNamespace(r *control.Request, app *definition.App) (any, error) {
	if n := app.Namespace(r.Path("namespace")); n != nil {
		return showNamespace(n), nil
	}
	return nil, control.NotFound("namespace", r.Path("namespace"))
}

func (s namespaceOps) updateNamespace(r *control.Request, change map[string]any) (any, error) {
	id := r.Path("namespace")
	if given, ok := change["id"]; ok && given != id {
		return nil, invalidField("id", "cannot be changed; create another namespace")
	}
	kept := s.c.KeptLimits(r.Path("app"), id)
	c, err := s.changeNamespace(r, func(row *auth.App, n *definition.Namespace) error {
		next, err := s.readNamespace(row.ID, patch(config.Record(n.Namespace), change))
		next.CreatedMs, next.ModifiedMs = n.Row.CreatedMs, s.c.Clock.Now().UnixMilli()
		*n.Row = next
		return cmp.Or(n.Err, err)
	})
	if err != nil {
		return nil, err
	}
	return s.showChanged(c, id, kept), nil
}

// showChanged shows a namespace after a change, with a warning if that erases messages.
func (s namespaceOps) showChanged(c definition.Change, id string, kept channel.Persist) map[string]any {
	out := showNamespace(c.After.Namespace(id))
	if c.ShortensRetention(id, kept) {
		out["warning"] = "stored messages that exceed the lower limits are " + definition.DescribeErasure("channels.erase_delay", s.c.Features)
	}
	return out
}

func (s namespaceOps) deleteNamespace(r *control.Request) (any, error) {
	_, err := s.changeNamespace(r, func(row *auth.App, n *definition.Namespace) error {
		row.Namespaces = slices.DeleteFunc(row.Namespaces, func(one auth.Namespace) bool { return one.ID == n.ID })
		return nil
	})
	return control.NoContent, err
}
