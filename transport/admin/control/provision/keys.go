package provision

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
	"innkeeper/transport/web/redact"
)

// keysMax, namespacesMax and rulesMax are the most that an app has of each.
const keysMax, namespacesMax, rulesMax = 100, 500, 100

type shownKey struct {
	ID         string              `json:"id"`
	App        string              `json:"appId"`
	Name       string              `json:"name"`
	Key        string              `json:"key,omitempty"` // with its secret
	Capability map[string][]string `json:"capability"`
	Revocable  bool                `json:"revocableTokens"`
	Passive    bool                `json:"passive,omitempty"`
	Status     string              `json:"status"`
	Source     string              `json:"keptIn"`
	Created    int64               `json:"created,omitempty"`
	Modified   int64               `json:"modified,omitempty"`
}

func showKey(app string, k *auth.AppKey, secret bool) shownKey {
	out := shownKey{
		ID: k.ID, App: app, Name: cmp.Or(k.Name, k.ID), Revocable: k.Revocable, Passive: k.Passive, Status: "enabled", Source: inLog, Created: k.CreatedMs, Modified: k.ModifiedMs,
	}
	json.Unmarshal([]byte(k.Capability), &out.Capability) // was checked
	if k.Revoked {
		out.Status = "revoked"
	}
	if secret {
		out.Key = app + "." + k.ID + ":" + k.Secret
	}
	return out
}

func (s *Service) listKeys(r *control.Request) (any, error) {
	file, app, _, err := s.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	list := []shownKey{}
	if file != nil {
		for i := range file.Keys {
			list = append(list, fileKey(file, &file.Keys[i]))
		}
	}
	for i := range app.Keys {
		list = append(list, showKey(app.ID, &app.Keys[i], false))
	}
	return control.Page(r, list, func(k shownKey) string { return k.ID })
}

func fileKey(app *App, k *Key) shownKey {
	return shownKey{ID: k.ID, App: app.ID, Name: k.ID, Capability: k.Capability, Revocable: k.Revocable, Passive: k.Passive, Status: "enabled", Source: inFile}
}

func fileHasKey(file *App, id string) *Key {
	if file != nil {
		for i := range file.Keys {
			if file.Keys[i].ID == id {
				return &file.Keys[i]
			}
		}
	}
	return nil
}

// keyInput is the body that creates or changes a key.
type keyInput struct {
	ID, Name   *string
	Capability json.RawMessage
	Revocable  *bool `json:"revocableTokens"`
	Passive    *bool
}

func (s *Service) applyKey(in *keyInput, k *auth.AppKey) error {
	if in.Name != nil {
		if *in.Name == "" || len(*in.Name) > 200 {
			return control.Invalid(control.Problem{Field: "name", Message: fmt.Sprintf("%.40q has %d bytes; it must have 1 to 200", *in.Name, len(*in.Name))})
		}
		k.Name = *in.Name
	}
	if in.Revocable != nil {
		k.Revocable = *in.Revocable
	}
	if in.Passive != nil {
		k.Passive = *in.Passive
	}
	if in.Capability == nil {
		return nil
	}
	var given any
	json.Unmarshal(in.Capability, &given) // it is part of what was decoded
	capability, problems := s.c.Schema.Capability(given)
	if len(problems) > 0 {
		return control.Invalid(problems...)
	}
	text, err := json.Marshal(capability)
	k.Capability = string(text)
	return err
}

func (s *Service) createKey(r *control.Request) (any, error) {
	var in keyInput
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	k := auth.AppKey{ID: randomText(6), Secret: randomText(24), Capability: `{"*":["*"]}`, CreatedMs: s.c.Clock.Now().UnixMilli()}
	if in.ID != nil {
		if text := s.c.Schema.CheckID(*in.ID); text != "" {
			return nil, control.Invalid(control.Problem{Field: "id", Message: fmt.Sprintf("%q is not a valid id; %s", redact.KeyName(*in.ID), text)})
		}
		k.ID = *in.ID
	}
	if err := s.applyKey(&in, &k); err != nil {
		return nil, err
	}
	app, err := s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if fileHasKey(file, k.ID) != nil || findKey(app, k.ID) != nil {
			return control.Conflict("key %q already exists; choose another id", k.ID)
		}
		if len(app.Keys) >= keysMax {
			return control.Conflict("the app has %d keys, which is the maximum; delete one", len(app.Keys))
		}
		app.Keys = append(app.Keys, k)
		return nil
	})
	return control.Created(showKey(app.ID, &k, true)), err
}

func findKey(app *auth.App, id string) *auth.AppKey {
	for i := range app.Keys {
		if app.Keys[i].ID == id {
			return &app.Keys[i]
		}
	}
	return nil
}

func (s *Service) getKey(r *control.Request) (any, error) {
	file, app, _, err := s.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	if k := fileHasKey(file, r.Path("key")); k != nil {
		return fileKey(file, k), nil
	}
	if k := findKey(&app, r.Path("key")); k != nil {
		return showKey(app.ID, k, true), nil
	}
	return nil, control.NotFound("key", redact.KeyName(r.Path("key")))
}

// changeKey changes a key that was made at run time.
func (s *Service) changeKey(r *control.Request, do func(app *auth.App, k *auth.AppKey) error) (auth.App, error) {
	id := r.Path("key")
	return s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if fileHasKey(file, id) != nil {
			return readOnly("key", id)
		}
		k := findKey(app, id)
		if k == nil {
			return control.NotFound("key", redact.KeyName(id))
		}
		k.ModifiedMs = s.c.Clock.Now().UnixMilli()
		return do(app, k)
	})
}

func (s *Service) updateKey(r *control.Request) (any, error) {
	var in keyInput
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	if in.ID != nil {
		return nil, control.Invalid(control.Problem{Field: "id", Message: "cannot be changed; create another key"})
	}
	var out shownKey
	_, err := s.changeKey(r, func(app *auth.App, k *auth.AppKey) error {
		err := s.applyKey(&in, k)
		out = showKey(app.ID, k, false)
		return err
	})
	return out, err
}

func (s *Service) revokeKey(r *control.Request) (any, error) {
	var out shownKey
	_, err := s.changeKey(r, func(app *auth.App, k *auth.AppKey) error {
		k.Revoked = true
		out = showKey(app.ID, k, false)
		return nil
	})
	return out, err
}

func (s *Service) deleteKey(r *control.Request) (any, error) {
	_, err := s.changeKey(r, func(app *auth.App, k *auth.AppKey) error {
		if rules := signedWith(app, k.ID); len(rules) > 0 {
			return control.Conflict("key %q signs the requests of these rules: %s; change their target.signing_key or delete them, then delete the key", k.ID, strings.Join(rules, ", "))
		}
		app.Keys = slices.DeleteFunc(app.Keys, func(one auth.AppKey) bool { return one.ID == k.ID })
		return nil
	})
	return control.NoContent, err
}
