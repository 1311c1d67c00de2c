package api

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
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
	Source     definition.Origin   `json:"keptIn"`
	Created    int64               `json:"created,omitempty"`
	Modified   int64               `json:"modified,omitempty"`
}

// showKey never shows the secret of a key in the file.
func showKey(app *definition.App, id string, secret bool) shownKey {
	k := app.Key(id)
	out := shownKey{ID: id, App: app.ID, Name: id, Capability: k.Capability, Revocable: k.RevocableTokens, Passive: k.Passive, Status: "enabled", Source: definition.FromFile}
	if k.Row == nil {
		return out
	}
	out.Name, out.Source, out.Created, out.Modified = cmp.Or(k.Row.Name, id), definition.FromAPI, k.Row.CreatedMs, k.Row.ModifiedMs
	if k.Revoked() {
		out.Status = "revoked"
	}
	if secret {
		out.Key = k.Key.Key
	}
	return out
}

func (s keyOps) listKeys(r *control.Request, app *definition.App) (any, error) {
	list := []shownKey{}
	for _, k := range app.Keys {
		list = append(list, showKey(app, k.ID, false))
	}
	return control.Page(r, list, func(k shownKey) string { return k.ID })
}

// keyInput is the body that creates or changes a key.
type keyInput struct {
	ID, Name   *string
	Capability json.RawMessage
	Revocable  *bool `json:"revocableTokens"`
	Passive    *bool
}

func (s keyOps) applyKey(in *keyInput, k *auth.AppKey) error {
	if err := setName(&k.Name, in.Name); err != nil {
		return err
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
	capability, problems := config.ReadCapability(given)
	if len(problems) > 0 {
		return Invalid(problems)
	}
	text, err := json.Marshal(capability)
	k.Capability = string(text)
	return err
}

func (s keyOps) createKey(r *control.Request) (any, error) {
	var in keyInput
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	k := auth.AppKey{ID: auth.RandomText(6), Secret: auth.RandomText(24), Capability: `{"*":["*"]}`, CreatedMs: s.c.Clock.Now().UnixMilli()}
	if in.ID != nil {
		if text := config.CheckID(*in.ID); text != "" {
			return nil, invalidField("id", "%q is not a valid id; %s", redact.KeyName(*in.ID), text)
		}
		k.ID = *in.ID
	}
	if err := s.applyKey(&in, &k); err != nil {
		return nil, err
	}
	c, err := s.change(r.Context(), r.Path("app"), func(app *definition.App) error {
		if app.Key(k.ID) != nil {
			return control.Conflict("key %q already exists; choose another id", k.ID)
		}
		if len(app.Row.Keys) >= keysMax {
			return control.Conflict("the app has %d keys, which is the maximum; delete one", len(app.Row.Keys))
		}
		app.Row.Keys = append(app.Row.Keys, k)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return control.Created(showKey(c.After, k.ID, true)), nil
}

func (s keyOps) getKey(r *control.Request, app *definition.App) (any, error) {
	if app.Key(r.Path("key")) == nil {
		return nil, control.NotFound("key", redact.KeyName(r.Path("key")))
	}
	return showKey(app, r.Path("key"), true), nil
}

// changeKey edits a stored key, and returns the response.
func (s keyOps) changeKey(r *control.Request, edit func(*definition.App, *auth.AppKey) error) (any, error) {
	id := r.Path("key")
	c, err := s.change(r.Context(), r.Path("app"), func(app *definition.App) error {
		k := app.Key(id)
		if k == nil {
			return control.NotFound("key", redact.KeyName(id))
		}
		if k.Row == nil {
			return readOnly("key", id)
		}
		k.Row.ModifiedMs = s.c.Clock.Now().UnixMilli()
		return edit(app, k.Row)
	})
	if err != nil || r.Method == http.MethodDelete {
		return control.NoContent, err
	}
	return showKey(c.After, id, false), nil
}

func (s keyOps) updateKey(r *control.Request) (any, error) {
	var in keyInput
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	if in.ID != nil {
		return nil, invalidField("id", "cannot be changed; create another key")
	}
	return s.changeKey(r, func(_ *definition.App, k *auth.AppKey) error { return s.applyKey(&in, k) })
}

func (s keyOps) revokeKey(r *control.Request) (any, error) {
	return s.changeKey(r, func(_ *definition.App, k *auth.AppKey) error {
		k.Revoked = true
		return nil
	})
}

func (s keyOps) deleteKey(r *control.Request) (any, error) {
	return s.changeKey(r, func(app *definition.App, k *auth.AppKey) error {
		if rules := signedWith(app, k.ID); len(rules) > 0 {
			return control.Conflict("key %q signs the requests of these rules: %s; change their target.signing_key or delete them, then delete the key", k.ID, strings.Join(rules, ", "))
		}
		app.Row.Keys = slices.DeleteFunc(app.Row.Keys, func(one auth.AppKey) bool { return one.ID == r.Path("key") })
		return nil
	})
}
