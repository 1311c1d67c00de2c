package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/control"
	"innkeeper/transport/web/redact"
)

const (
	// revocationsMax keeps the revocations of an app within one row of the partition log.
	revocationsMax = 1250
	// routineMax is the part of that which keys of the control API can use. Their own flag revokes them too, whereas a secret from a file
	// has no other way, so the rest is reserved for it.
	routineMax = 1000
)

// unusedSecretMax bounds a secret that the app does not have. A longer text is probably the wrong file.
const unusedSecretMax = 4096

type shownRevocation struct {
	ID      string `json:"id"`
	App     string `json:"appId"`
	Name    string `json:"name,omitempty"`
	Created int64  `json:"created"`
	// DefinedAs names the keys and settings that have the secret now.
	DefinedAs []string `json:"definedAs"`
	Warning   string   `json:"warning,omitempty"`
}

func showRevocation(app *definition.App, revocation definition.Revocation) shownRevocation {
	return shownRevocation{ID: revocation.ID(), App: app.ID, Name: revocation.Name, Created: revocation.CreatedMs, DefinedAs: []string{}}
}

// showRevocations returns the revocations of an app, oldest first.
func showRevocations(app *definition.App) []shownRevocation {
	list := []shownRevocation{}
	for _, revocation := range app.Revocations.List {
		list = append(list, showRevocation(app, revocation))
	}
	for _, secret := range app.Refused {
		shown := findRevocation(list, app, secret.Value)
		shown.DefinedAs = append(shown.DefinedAs, secret.Name)
	}
	return list
}

func findRevocation(list []shownRevocation, app *definition.App, secret string) *shownRevocation {
	id := app.Revocations.Find(secret).ID()
	return &list[slices.IndexFunc(list, func(shown shownRevocation) bool { return shown.ID == id })]
}

// appOrFormer also accepts the ID of an app that no longer exists, because a rollback of the configuration can bring that back.
func (s revocationOps) appOrFormer(r *control.Request) (*definition.App, error) {
	id := r.Path("app")
	sources, _, err := s.c.Sources(id)
	app := definition.Resolve(sources)
	_, recorded := s.c.Log.Row(tenancy.Table, id)
	known := app.Exists() || recorded || len(app.Revocations.List) > 0
	if err == nil && !known {
		err = control.NotFound("app", id)
	}
	return app, err
}

func (s revocationOps) list(r *control.Request, app *definition.App) (any, error) {
	list := showRevocations(app)
	slices.SortFunc(list, func(a, b shownRevocation) int { return strings.Compare(a.ID, b.ID) })
	return control.Page(r, list, func(shown shownRevocation) string { return shown.ID })
}

// revocationInput selects a secret by exactly one of its fields.
type revocationInput struct{ Name, Secret string }

// find returns the selected secret. Its errors never quote one.
func (in revocationInput) find(app *definition.App) (definition.Secret, error) {
	if (in.Name == "") == (in.Secret == "") {
		return definition.Secret{}, invalidField("name", "or secret must be set, but not both")
	}
	var names []string
	for _, secret := range app.Secrets() {
		if secret.Name == in.Name || secret.Value == in.Secret {
			return secret, nil
		}
		names = append(names, secret.Name)
	}
	if in.Name != "" {
		return definition.Secret{}, invalidField("name", "is not a secret of app %s, which has: %s", app.ID, strings.Join(names, ", "))
	}
	if len(in.Secret) > unusedSecretMax {
		return definition.Secret{}, invalidField("secret", "has %d bytes, and the maximum is %d; give only one secret or key", len(in.Secret), unusedSecretMax)
	}
	owner, _, secret, notAKey := auth.ParseKey(in.Secret)
	switch {
	case notAKey != nil:
		return definition.Secret{Value: in.Secret}, nil
	case owner != app.ID:
		return definition.Secret{}, invalidField("secret", "is a key of another app than %s; revoke it in that app", app.ID)
	}
	return revocationInput{Secret: secret}.find(app)
}

func (s revocationOps) create(r *control.Request, app *definition.App) (any, error) {
	in, err := decoded[revocationInput](r)
	if err != nil {
		return nil, err
	}
	secret, err := in.find(app)
	if err != nil {
		return nil, err
	}
	app, err = s.revoke(r.Context(), app, secret, revocationsMax)
	if err != nil {
		return nil, err
	}
	shown := findRevocation(showRevocations(app), app, secret.Value)
	if len(shown.DefinedAs) == 0 {
		shown.Warning = fmt.Sprintf("app %s does not use this secret now, and will refuse it if it returns; if it should be in use, check the value", app.ID)
	}
	return control.Created(shown), nil
}

// revoke records a secret's fingerprint, and returns the resulting app when all nodes have applied that.
func (s *store) revoke(ctx context.Context, app *definition.App, secret definition.Secret, most int) (*definition.App, error) {
	return s.changeRevocations(ctx, app, func(current definition.Revocations) (definition.Revocations, error) {
		next := current.With(secret, s.c.Clock.Now().UnixMilli())
		if len(next.List) > max(most, len(current.List)) {
			return next, control.Conflict("the app has %d revoked secrets, which is the maximum; undo some that no file or backup contains, with: innkeeper keys unrevoke", len(current.List))
		}
		return next, nil
	})
}

func (s revocationOps) remove(r *control.Request, app *definition.App) (any, error) {
	id := r.Path("revocation")
	_, err := s.changeRevocations(r.Context(), app, func(current definition.Revocations) (definition.Revocations, error) {
		rest := slices.DeleteFunc(slices.Clone(current.List), func(one definition.Revocation) bool { return one.ID() == id })
		if len(rest) == len(current.List) {
			return current, control.NotFound("revocation", redact.KeyName(id))
		}
		current.List = rest
		return current, nil
	})
	return control.NoContent, err
}

func (s *store) changeRevocations(ctx context.Context, app *definition.App, edit func(definition.Revocations) (definition.Revocations, error)) (*definition.App, error) {
	sources := app.Sources
	err := s.update(ctx, definition.RevokedTable, app.ID, fmt.Sprintf("the revoked secrets of app %q", app.ID), func() (any, uint64, error) {
		row, _ := s.c.Log.Row(definition.RevokedTable, app.ID)
		current, err := definition.ReadRevocations(row.Value)
		if err == nil {
			sources.Revocations, err = edit(current)
		}
		return sources.Revocations, row.Version, err
	})
	return definition.Resolve(sources), err
}

// checkNotRevoked refuses a change that would give a key or a setting a revoked secret.
func checkNotRevoked(c definition.Change) error {
	for _, secret := range c.After.Refused {
		if secret.Origin == definition.FromAPI && !slices.Contains(c.Before.Refused, secret) {
			return control.Conflict("the secret of %s is revoked; use a new one, or undo the revocation with: innkeeper keys unrevoke %s %s",
				secret.Name, c.After.ID, c.After.Revocations.Find(secret.Value).ID())
		}
	}
	return nil
}
